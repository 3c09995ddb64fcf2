package twoversions

import (
	"context"
	"io"
	"iter"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	released "github.com/memberlist/memberlist/released"
	releasedcluster "github.com/memberlist/memberlist/released/cluster"
)

// maxBytes holds about 100 tombstones.
const maxBytes = 16_000

// member is a node of either version, with its map.
type member struct {
	node interface {
		Start(context.Context) error
		Close() error
	}
	values interface {
		Put(key string, value int) error
		Delete(key string) error
		All() iter.Seq2[string, int]
	}
	errFull error
}

// version creates a member.
type version func(h *history, name string) member

func current(h *history, name string) member {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, h.net.Transport(name), io.Discard
	node := cluster.New(conf, cluster.Options{Seeds: h.seeds, Dir: h.dirOf(name), MaxBytes: h.maxBytes})
	return member{node, cluster.OpenMap[int](node, "values"), cluster.ErrFull}
}

func earlier(h *history, name string) member {
	conf := released.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, adapt(h.t.Context(), h.net.Transport(name)), io.Discard
	node := releasedcluster.New(conf, releasedcluster.Options{Seeds: h.seeds, Dir: h.dirOf(name), MaxBytes: h.maxBytes})
	return member{node, releasedcluster.OpenMap[int](node, "values"), releasedcluster.ErrFull}
}

// adapter is a current transport with the release's type of packets.
type adapter struct {
	memberlist.Transport
	packets chan *released.Packet
}

func (a adapter) PacketCh() <-chan *released.Packet { return a.packets }

func adapt(ctx context.Context, transport memberlist.Transport) adapter {
	a := adapter{transport, make(chan *released.Packet)}
	go func() {
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case p := <-transport.PacketCh():
				select {
				case <-ctx.Done():
				case a.packets <- &released.Packet{Buf: p.Buf, From: p.From, Timestamp: p.Timestamp}:
				}
			}
		}
	}()
	return a
}
