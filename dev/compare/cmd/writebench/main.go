// Command writebench measures Put and Sync of package cluster beside the
// key-value store of NATS, and prints a table.
//
// Each side has three members in this process, which talk over the loopback
// interface and keep the data in memory. A write of 100 bytes returns when a
// second member has it. NATS also puts all writes into one order, which package
// cluster does not. The sides take turns, and each row shows the median turn.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/memberlist/memberlist/dev/numfmt"
)

const members = 3

// store is a running cluster.
type store interface {
	// write returns when another member than the given one has the value.
	write(ctx context.Context, member int, key string, value []byte) error
}

// plan says what is measured.
type plan struct {
	keys, callers []int // each pair is a row
	turns         int
	duration      time.Duration // of a turn
}

func main() {
	p := plan{keys: []int{1000, 100_000}, callers: []int{1, 64}}
	flag.IntVar(&p.turns, "turns", 3, "turns of each side in a row")
	flag.DurationVar(&p.duration, "for", 2*time.Second, "duration of a turn")
	flag.Parse()
	log.SetFlags(0)
	if p.turns < 1 || p.duration <= 0 || flag.NArg() > 0 {
		log.Fatal("writebench: -turns and -for must be positive, and there are no arguments")
	}
	if err := p.run(context.Background(), os.Stdout); err != nil {
		log.Fatal("writebench: ", err)
	}
}

// run prints the table.
func (p plan) run(ctx context.Context, out io.Writer) error {
	fmt.Fprintln(out, "| keys | callers | writes/s, maps | writes/s, NATS | ratio | "+
		"p99 latency, maps | p99 latency, NATS | CPU per write, maps | CPU per write, NATS |")
	fmt.Fprintln(out, "|--:|--:|--:|--:|--:|--:|--:|--:|--:|")
	for _, keys := range p.keys {
		if err := p.runWithKeys(ctx, out, keys); err != nil {
			return err
		}
	}
	return nil
}

// runWithKeys prints the rows for one size of the map.
func (p plan) runWithKeys(ctx context.Context, out io.Writer, keys int) error {
	ours, nats := new(clusterStore), new(natsStore)
	defer ours.close()
	defer nats.close()
	if err := ours.start(ctx, keys); err != nil {
		return err
	}
	if err := nats.start(ctx, keys); err != nil {
		return fmt.Errorf("start NATS: %w", err)
	}
	for _, callers := range p.callers {
		r, err := p.takeTurns(ctx, load{keys, callers, p.duration}, ours, nats)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "| %s | %d | %s | %s | %s | %s ms | %s ms | %s µs | %s µs |\n", numfmt.Count(keys), callers,
			numfmt.Rounded(r[0].rate), numfmt.Rounded(r[1].rate), numfmt.Rounded(r[0].rate/r[1].rate),
			numfmt.Rounded(1e3*r[0].p99.Seconds()), numfmt.Rounded(1e3*r[1].p99.Seconds()),
			numfmt.Rounded(1e6*r[0].cpu.Seconds()), numfmt.Rounded(1e6*r[1].cpu.Seconds()))
	}
	return nil
}

// takeTurns returns the median result of each store.
func (p plan) takeTurns(ctx context.Context, l load, stores ...store) (medians []result, err error) {
	results := make([][]result, len(stores))
	for range p.turns {
		for i, s := range stores {
			time.Sleep(p.duration / 2) // the previous side finishes its replication
			r, err := l.measure(ctx, s)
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
