// Command writebench measures the confirmed writes and the reads of package cluster
// beside the key-value store of NATS, and prints a table.
//
// Each side has three members in this process, which talk over the loopback
// interface. They keep the data in memory, unless -dir is set. A write returns when
// two members have it. NATS also puts all writes into one order, which package
// cluster does not. But any of its replicas answers a read, perhaps with an old value,
// while a KV asks the key's owner. The sides take turns, and each row shows the median
// turn.
//
//	package cluster     NATS                         value
//	Map.Put and Sync    Put                          100 bytes
//	Counters.Add        Put, because it has no add   a number
//	KV.CompareAndSwap   Update                       100 bytes
//	KV.Get              Get                          100 bytes
//	KV.Upsert           Get and Update               100 bytes
//	KV.Keys             ListKeysFiltered             ten keys
//	Locks.Do            Create and Delete            a name
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"time"

	"github.com/memberlist/memberlist/dev/numfmt"
)

const members = 3

// plan says what is measured.
type plan struct {
	keys     int
	callers  []int // each has a row for each operation
	turns    int
	duration time.Duration // of a turn
	dir      string        // for the data; "": in memory
}

func main() {
	p := plan{callers: []int{1, 64}}
	flag.IntVar(&p.keys, "keys", 10_000, "number of keys")
	flag.IntVar(&p.turns, "turns", 3, "turns of each side in a row")
	flag.DurationVar(&p.duration, "for", 2*time.Second, "duration of a turn")
	flag.StringVar(&p.dir, "dir", "", "store the data in a temporary directory below this one, and flush each write")
	flag.Parse()
	log.SetFlags(0)
	if p.turns < 1 || p.duration <= 0 || p.keys < slices.Max(p.callers) || flag.NArg() > 0 {
		log.Fatal("writebench: -turns and -for must be positive, -keys at least 64, and there are no arguments")
	}
	if err := p.run(context.Background(), os.Stdout); err != nil {
		log.Fatal("writebench: ", err)
	}
}

// operation is what a row compares.
type operation struct {
	name       string
	ours, nats call
	isRead     bool // it reads what the rows before it have written
}

// operations returns the rows of the table.
func operations(ours *clusterStore, nats *natsStore) []operation {
	return []operation{
		{name: "`Put` and `Sync`", ours: ours.putAndSync, nats: nats.put},
		{name: "`Add`", ours: ours.add, nats: nats.putNumber},
		{name: "`CompareAndSwap`", ours: ours.swap, nats: nats.swap},
		{name: "`Upsert`", ours: ours.upsert, nats: nats.upsert},
		{name: "`Get`", ours: ours.get, nats: nats.get, isRead: true},
		{name: "`Keys`", ours: ours.list, nats: nats.list, isRead: true},
		{name: "`Locks.Do`", ours: ours.lock, nats: nats.lock},
	}
}

// run prints the table.
func (p plan) run(ctx context.Context, out io.Writer) (err error) {
	if p.dir != "" {
		if p.dir, err = os.MkdirTemp(p.dir, "writebench"); err != nil {
			return err
		}
		defer os.RemoveAll(p.dir)
	}
	ours, nats := new(clusterStore), new(natsStore)
	defer ours.close()
	defer nats.close()
	if err := ours.start(ctx, p.keys, p.dir); err != nil {
		return err
	}
	if err := nats.start(ctx, p.keys, p.dir); err != nil {
		return fmt.Errorf("start NATS: %w", err)
	}
	fmt.Fprintln(out, "| operation | callers | calls/s | calls/s, NATS | ratio | "+
		"p99 latency | p99 latency, NATS | CPU per call | CPU per call, NATS |")
	fmt.Fprintln(out, "|---|--:|--:|--:|--:|--:|--:|--:|--:|")
	for _, op := range operations(ours, nats) {
		if err := p.compare(ctx, out, op); err != nil {
			return fmt.Errorf("%s: %w", op.name, err)
		}
	}
	return nil
}

// compare prints the rows of one operation.
func (p plan) compare(ctx context.Context, out io.Writer, op operation) error {
	if !op.isRead {
		if err := errors.Join(fill(ctx, op.ours, p.keys), fill(ctx, op.nats, p.keys)); err != nil {
			return err
		}
	}
	for _, callers := range p.callers {
		r, err := p.takeTurns(ctx, load{p.keys, callers, p.duration}, op.ours, op.nats)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "| %s | %d | %s | %s | %s | %s ms | %s ms | %s µs | %s µs |\n", op.name, callers,
			numfmt.Rounded(r[0].rate), numfmt.Rounded(r[1].rate), numfmt.Rounded(r[0].rate/r[1].rate),
			numfmt.Rounded(1e3*r[0].p99.Seconds()), numfmt.Rounded(1e3*r[1].p99.Seconds()),
			numfmt.Rounded(1e6*r[0].cpu.Seconds()), numfmt.Rounded(1e6*r[1].cpu.Seconds()))
	}
	return nil
}

// takeTurns returns the median result of each side.
func (p plan) takeTurns(ctx context.Context, l load, sides ...call) (medians []result, err error) {
	results := make([][]result, len(sides))
	for range p.turns {
		for i, c := range sides {
			time.Sleep(p.duration / 2) // the previous side finishes its replication
			r, err := l.measure(ctx, c)
			if err != nil {
				return nil, err
			}
			results[i] = append(results[i], r)
		}
	}
	for _, turns := range results {
		medians = append(medians, median(turns))
	}
	return medians, nil
}
