package everyday

import (
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

// A setting keeps its latest change, although some pods have missed it.
func TestSettings(t *testing.T) {
	run(t, row{
		name: "settings, new pods are cut off", short: true,
		service: &settings{want: "dark"}, pods: 3, rate: 1,
		before: setTheme(0), during: scaleUpInPartition,
		others: limits{p99: 10 * ms}, bytes: 8 * kB, heap: mB,
	}, row{
		name:    "settings, expiry in a full store",
		service: &settings{}, pods: 3, rate: 1, options: cluster.Options{MaxBytes: 128 << 10},
		during: inOrder(wait(15*time.Minute), missExpiry),
		others: limits{p99: 10 * ms}, bytes: 4 * kB, heap: mB,
	})
}

// settings is records with a setting, for which each pod puts a default.
type settings struct {
	records
	want string // the setting at the end; empty if it must be absent
}

func settingsOf(p *pod) *cluster.Map[string] { return cluster.OpenMap[string](p.Node, "settings") }

func (s *settings) open(f *fleet, p *pod) handler {
	f.check(p, settingsOf(p).Put("theme", "light"))
	return s.records.open(f, p)
}

func (s *settings) lost(p *pod) int {
	lost := s.records.lost(p)
	if theme, _ := settingsOf(p).Get("theme"); theme != s.want {
		lost++
	}
	return lost
}

// setTheme replaces the default by a value with a TTL, unless that is 0.
func setTheme(ttl time.Duration) condition {
	return func(f *fleet) {
		p := f.pod("w0")
		f.check(p, settingsOf(p).PutTTL("theme", "dark", ttl))
		f.check(p, p.Sync(p.ctx))
	}
}

// scaleUpInPartition starts two pods that at first reach only each other, and may
// start a cluster of their own.
func scaleUpInPartition(f *fleet) {
	f.mayStartEmpty = true
	f.Partition([]string{"w0", "w1", "w2"})
	var starts sync.WaitGroup
	for _, name := range []string{"w3", "w4"} {
		starts.Go(func() { f.start(name) })
	}
	starts.Wait()
	f.Heal()
	time.Sleep(2 * time.Minute)
}

// missExpiry lets the setting expire while a pod is cut off.
func missExpiry(f *fleet) {
	f.withdraw(f.pod("w2"))
	time.Sleep(time.Second) // until it has answered its requests
	f.Partition([]string{"w2"})
	setTheme(5 * time.Second)(f)
	time.Sleep(90 * time.Second)
	f.Heal()
	time.Sleep(time.Minute)
}
