package rollouts

import (
	"context"
	"fmt"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
)

const visitorPrefix = "visitor" // of their names

// visit does to a process what the command "memberlist get" does, some time after
// its start. The operator's host reaches both sides of a firewall. ctx is done
// when the process has ended.
func (f *fleet) visit(ctx context.Context, p *process) {
	select {
	case <-time.After(upTo(f.rand, 20*time.Second)):
	case <-ctx.Done():
		return
	}
	host := fmt.Sprint(visitorPrefix, f.visits.Add(1))
	f.trace.printf("%s@%s visits %s", host, f.hosts.addr(host), p)
	p.isVisited.Store(true)
	f.hosts.addBridge(host)
	attached, detach := context.WithCancel(context.Background())
	defer detach()
	node := cluster.New(f.config(attached, host, host, &logWatch{trace: f.trace}), cluster.Options{
		Seeds: discover.Static(p.addr), Visitor: true, MinMembers: 2, BootstrapTimeout: 5 * time.Second,
	})
	cluster.OpenMap[[]byte](node, mapName)
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if node.Start(ctx) == nil { // the command may fail
		time.Sleep(upTo(f.rand, 3*time.Second))
	}
	_ = node.Close()
}
