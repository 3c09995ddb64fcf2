package everyday

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/memberlisttest"
)

// condition is something that happens to a fleet.
type condition func(f *fleet)

func inOrder(conditions ...condition) condition {
	return func(f *fleet) {
		for _, c := range conditions {
			c(f)
		}
	}
}

func wait(d time.Duration) condition { return func(*fleet) { time.Sleep(d) } }

// rollingDeploy replaces the pods one by one, as a StatefulSet does.
func rollingDeploy(f *fleet) {
	for _, p := range slices.Backward(f.running()) {
		f.stop(p)
		time.Sleep(2 * time.Second)
		f.admit(f.start(p.name))
		time.Sleep(3 * time.Second)
	}
}

func crash(name string) condition { return func(f *fleet) { f.crash(f.pod(name)) } }

// crashLoop starts a pod that crashes after a few seconds, again and again. It
// never gets requests from clients.
func crashLoop(name func(attempt int) string) condition {
	return func(f *fleet) {
		for attempt := range 10 {
			f.trouble(name(attempt))
			p := f.start(name(attempt))
			time.Sleep(3 * time.Second)
			f.sleepAbout(500 * ms)
			f.crash(p)
			time.Sleep(5 * time.Second)
		}
	}
}

func sameName(int) string         { return "bad" }
func newNames(attempt int) string { return fmt.Sprint("bad", attempt) }

// slowPod delays all that a pod receives by 200 ms.
func slowPod(name string) condition {
	return func(f *fleet) {
		f.trouble(name)
		for _, p := range f.running() {
			if p.name != name {
				f.Link(p.name, name).Set(memberlisttest.Conditions{Latency: 200 * ms})
			}
		}
		time.Sleep(30 * time.Second) // until the others have probed it
	}
}

// slowLine puts a pod behind a line of so many Mbit/s.
func slowLine(name string, mbit int64, queue time.Duration) condition {
	return func(f *fleet) {
		f.trouble(name)
		f.SetLine(name, memberlisttest.Line{Up: mbit * memberlisttest.Mbit, Down: mbit * memberlisttest.Mbit, Queue: queue})
	}
}

// noUDP puts a pod behind a firewall that only allows TCP.
func noUDP(name string) condition {
	return func(f *fleet) {
		f.trouble(name)
		link := lan
		link.NoUDP = true
		for _, p := range f.running() {
			f.Link(p.name, name).Set(link)
			f.Link(name, p.name).Set(link)
		}
		time.Sleep(30 * time.Second) // until the others have probed it
	}
}

// cutOff separates some pods from the others for a while. Their clients still
// reach them.
func cutOff(d time.Duration, names ...string) condition {
	return func(f *fleet) {
		f.trouble(names...)
		f.Partition(names)
		time.Sleep(d)
		f.Heal()
	}
}

// callers sends requests to one pod from n clients at once. Each client sends
// its next request when it has an answer.
func callers(name string, n, requestsEach int) condition {
	return func(f *fleet) {
		var clients sync.WaitGroup
		defer clients.Wait()
		for range n {
			clients.Go(func() {
				for range requestsEach {
					f.request(f.pod(name))
				}
			})
		}
	}
}
