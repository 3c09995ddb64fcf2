package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/join"
	"github.com/memberlist/memberlist/internal/wire"
)

// filler is the source node in a ping. It makes the ping longer than its ack,
// which may contain a payload. Without encryption, a node does not send an ack
// that is longer than the ping: see SECURITY.md.
var filler = strings.Repeat("-", 512)

// errNoAnswer means that a node did not answer a ping in time.
var errNoAnswer = errors.New("no answer")

// ping prints the round-trip time to a node.
func ping(ctx context.Context, r *request) error {
	if r.conf.Transport != nil {
		return errors.New("ping uses UDP, which members with a TCP transport do not: use members")
	}
	name := ""
	if len(r.args) > 1 {
		name = r.args[1]
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	rtt, err := pingNode(ctx, r.conf, r.args[0], name)
	if errors.Is(err, errNoAnswer) {
		err = fmt.Errorf("%w\nA node answers only if -key-file, -label and NAME are right", err)
	}
	if err != nil {
		return fmt.Errorf("ping %s: %w", r.args[0], err)
	}
	if r.json {
		return json.NewEncoder(r.out).Encode(map[string]any{"address": r.args[0], "rtt_ns": rtt})
	}
	_, err = fmt.Fprintln(r.out, rtt.Round(time.Microsecond))
	return err
}

// pingNode pings the node at addr over UDP and returns the round-trip time. addr
// has the form [name/]host[:port]. A node answers only pings with its own name
// or without a name.
func pingNode(ctx context.Context, conf *memberlist.Config, addr, name string) (time.Duration, error) {
	target, err := join.ParseTarget(addr, uint16(conf.BindPort))
	if err != nil {
		return 0, err
	}
	name = cmp.Or(name, target.Name)
	conn, err := new(net.Dialer).DialContext(ctx, "udp", net.JoinHostPort(target.Host, strconv.Itoa(int(target.Port))))
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	// When ctx is done, a deadline in the past makes Read return.
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	keys, err := wireKeys(conf)
	if err != nil {
		return 0, err
	}
	frame := wire.Frame{Label: conf.Label, SealVersion: 1} // encryption version 1
	if len(keys) > 0 {
		frame.Key = keys[0]
	}
	var nonce wire.Nonce
	_, _ = rand.Read(nonce[:]) // never returns an error
	// The nonce also provides a random sequence number.
	msg := wire.Ping{SeqNo: binary.BigEndian.Uint32(nonce[:]), Node: name, SourceNode: filler}
	packet, err := frame.AppendPacket(nil, &nonce, [][]byte{msg.Append(nil)})
	if err != nil {
		return 0, err
	}
	sent := time.Now()
	if _, err := conn.Write(packet); err != nil {
		return 0, err
	}
	opener := wire.Opener{Label: conf.Label, Verify: len(keys) > 0}
	buf := make([]byte, 64<<10)
	for {
		n, err := conn.Read(buf)
		if err != nil {
			if ctx.Err() != nil {
				err = errNoAnswer
			}
			return 0, err
		}
		rtt := time.Since(sent)
		opened, _ := opener.Open(buf[:n], keys) // unreadable packets are ignored
		for _, answer := range opened.Messages {
			var ack wire.Ack
			if answer.Type == wire.TypeAck && ack.Decode(answer.Body) == nil && ack.SeqNo == msg.SeqNo {
				return rtt, nil
			}
		}
	}
}

// wireKeys converts the encryption keys in conf for package wire.
func wireKeys(conf *memberlist.Config) (keys []*wire.Key, err error) {
	if conf.Keyring == nil {
		return nil, nil
	}
	for _, raw := range conf.Keyring.GetKeys() {
		key, err := wire.NewKey(raw)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}
