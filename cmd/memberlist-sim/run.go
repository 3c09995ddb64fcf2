package main

import (
	"fmt"
	"io"
	"sync"
	"time"
)

// result is the result of one run.
type result struct {
	task
	counters counters
	series   []series
	frames   []frame
}

// tasks returns the tasks of all runs: one for each combination of protocol
// variant, -victims, -anomaly, -interval and seed. Only the first run records
// frames, which the plots over time need.
func (p *plan) tasks() (list []task) {
	for _, variant := range p.variants {
		for _, victims := range p.victims {
			for _, anomaly := range p.anomaly {
				for _, interval := range p.interval {
					for i := range p.seeds {
						list = append(list, task{seed: p.seed + uint64(i), variant: variant, victims: victims, anomaly: anomaly, interval: interval})
					}
				}
			}
		}
	}
	list[0].withFrames = p.html != "" || p.plots != ""
	return list
}

// runAll executes all runs, several of them concurrently, and returns the
// results in the order of the tasks. It writes progress messages to w.
func (p *plan) runAll(w io.Writer) ([]*result, error) {
	tasks := p.tasks()
	results, errs := make([]*result, len(tasks)), make([]error, len(tasks))
	reporter := newProgress(w, len(tasks))
	next := make(chan int) // indexes of the tasks
	var workers sync.WaitGroup
	for range min(p.parallel, len(tasks)) {
		workers.Go(func() {
			for i := range next {
				results[i], errs[i] = p.run(tasks[i], func(now time.Duration) { reporter.update(i, tasks[i].seed, now) })
				reporter.done(i)
			}
		})
	}
	for i := range tasks {
		next <- i
	}
	close(next)
	workers.Wait()
	for _, err := range errs {
		if err != nil {
			return nil, err
		}
	}
	return results, nil
}

// run executes one run: it starts a cluster and simulates the scenario. Once
// per simulated second it calls tick with the simulated time.
func (p *plan) run(task task, tick func(now time.Duration)) (*result, error) {
	t, err := p.start(task, tick)
	if err != nil {
		return nil, err
	}
	return t.play()
}

// progress writes progress messages while the runs are executed.
type progress struct {
	mu         sync.Mutex
	w          io.Writer
	begun      time.Time
	lastReport time.Time
	runs       int            // number of all runs
	completed  int            // number of completed runs
	running    map[int]string // for each current run, its seed and its simulated time
}

// progressInterval is the minimum time between two progress messages. Short
// simulations print none, and long ones do not flood the terminal.
const progressInterval = 5 * time.Second

func newProgress(w io.Writer, runs int) *progress {
	now := time.Now()
	return &progress{w: w, begun: now, lastReport: now, runs: runs, running: make(map[int]string)}
}

// update records the simulated time that a run has reached. It also writes a
// progress message, unless the last one is more recent than progressInterval.
func (p *progress) update(run int, seed uint64, now time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running[run] = fmt.Sprintf("seed %d at %v", seed, now)
	if time.Since(p.lastReport) < progressInterval {
		return
	}
	p.lastReport = time.Now()
	fmt.Fprintf(p.w, "%v: %d of %d runs done", time.Since(p.begun).Round(time.Second), p.completed, p.runs)
	for i := range p.runs {
		if text, ok := p.running[i]; ok {
			fmt.Fprintf(p.w, ", %s", text)
		}
	}
	fmt.Fprintln(p.w)
}

// done records the end of a run.
func (p *progress) done(run int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.running, run)
	p.completed++
}
