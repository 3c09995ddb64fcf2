package apitest

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/emulation"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// nearby is the link between two members of a watchedCluster.
var nearby = memberlisttest.Conditions{Latency: 250 * time.Microsecond}

// watchedCluster is a cluster with the default times, whose members are named
// n0, n1 and so on. It records their failures.
type watchedCluster struct {
	*testing.T
	*testbed.Bed
	tweaks []func(*memberlist.Config)

	mu       sync.Mutex
	failures []string // "n1 at n0" if n0 has listed n1 as dead
}

// withWatchedCluster calls f in virtual time, as soon as all watches are open.
func withWatchedCluster(t *testing.T, size int, f func(*watchedCluster), tweaks ...func(*memberlist.Config)) {
	synctest.Test(t, func(t *testing.T) {
		c := &watchedCluster{T: t, Bed: testbed.New(t), tweaks: tweaks}
		c.SetAll(nearby)
		for i := range size {
			c.start(fmt.Sprint("n", i))
			if i > 0 {
				c.join(fmt.Sprint("n", i), "n0")
			}
		}
		time.Sleep(2 * time.Second)
		c.WantComplete(0)
		f(c)
	})
}

func (c *watchedCluster) start(name string, tweaks ...func(*memberlist.Config)) {
	conf := c.LANConfig(name)
	conf.Events = &nodetest.App{Leave: func(n *memberlist.Node) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if n.State == memberlist.StateDead {
			c.failures = append(c.failures, n.Name+" at "+name)
		}
	}}
	c.Create(conf, slices.Concat(c.tweaks, tweaks)...)
}

func (c *watchedCluster) join(name, seed string) { c.Join(c.Nodes[name], seed) }

func (c *watchedCluster) crash(names ...string) {
	for _, name := range names {
		c.Crash(name)
	}
	for _, name := range names {
		c.Stop(name)
	}
}

// setLinks sets the conditions of all links from and to a member.
func (c *watchedCluster) setLinks(name string, conditions memberlisttest.Conditions) {
	for other := range c.Nodes {
		if other != name {
			c.Link(name, other).Set(conditions)
			c.Link(other, name).Set(conditions)
		}
	}
}

// reset resets all streams of a member.
func (c *watchedCluster) reset(name string) {
	for other := range c.Nodes {
		c.Break(name, other)
	}
}

// takeFailures returns the failures since the last call.
func (c *watchedCluster) takeFailures() string {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	all := strings.Join(c.failures, ", ")
	c.failures = nil
	return all
}

func (c *watchedCluster) wantNoFailureFor(d time.Duration) {
	c.Helper()
	time.Sleep(d)
	if all := c.takeFailures(); all != "" {
		c.Fatalf("declared dead: %s", all)
	}
}

// The times in which all members know of a crash: usually, and after signs of
// loss or of a slow member.
const (
	crashTime        = 100 * time.Millisecond
	carefulCrashTime = 250 * time.Millisecond
)

func TestCrashIsKnownInATenthOfASecond(t *testing.T) {
	for _, size := range []int{2, 3, 10} {
		t.Run(fmt.Sprint(size, " members"), func(t *testing.T) {
			withWatchedCluster(t, size, func(c *watchedCluster) {
				c.crash("n1")
				c.WantComplete(crashTime)
				for name, m := range c.Nodes {
					for _, row := range m.MemberTable() {
						if row.Node.Name == "n1" && row.CauseCode != "process_ended" {
							c.Errorf("at %s the cause is %q, want process_ended", name, row.CauseCode)
						}
					}
				}
			})
		})
	}
}

// Some of these pairs are neighbors on the ring.
func TestTwoCrashesAtOnce(t *testing.T) {
	for _, size := range []int{3, 6} {
		for other := 1; other < size; other++ {
			withWatchedCluster(t, size, func(c *watchedCluster) {
				c.crash("n0", fmt.Sprint("n", other))
				c.WantComplete(crashTime)
			})
		}
	}
}

// A dead message from a member that has just returned is usually doubted.
func TestEachMemberCrashesInTurn(t *testing.T) {
	withWatchedCluster(t, 6, func(c *watchedCluster) {
		for i := range 12 {
			name, seed := fmt.Sprint("n", i%6), fmt.Sprint("n", (i+1)%6)
			c.crash(name)
			c.WantComplete(carefulCrashTime)
			c.start(name)
			c.join(name, seed)
			time.Sleep(3 * time.Second)
			c.WantComplete(0)
		}
	})
}

func TestTroublesThatAreNoCrash(t *testing.T) {
	refusing := memberlisttest.Conditions{Latency: nearby.Latency, Refuse: 1}
	troubles := map[string]func(c *watchedCluster){
		"reset": func(c *watchedCluster) { c.reset("n1") },
		"refused while packets pass": func(c *watchedCluster) {
			c.setLinks("n1", refusing)
			c.reset("n1")
			time.Sleep(5 * time.Second)
		},
		"refused while most packets pass": func(c *watchedCluster) {
			c.setLinks("n1", memberlisttest.Conditions{Latency: nearby.Latency, Refuse: 1, Loss: 0.2})
			c.reset("n1")
			time.Sleep(time.Second)
		},
		"new traffic is rejected": func(c *watchedCluster) {
			c.setLinks("n1", memberlisttest.Conditions{Refuse: 1, Loss: 0.999999}) // a Loss of 1 would hold the refusal back
			time.Sleep(time.Second)
		},
		"reset while stopped": func(c *watchedCluster) {
			c.Pause("n1")
			c.reset("n1")
			time.Sleep(time.Second)
			c.Resume("n1")
		},
		"reset while cut off": func(c *watchedCluster) {
			c.setLinks("n1", memberlisttest.Conditions{Cut: true})
			c.reset("n1")
			time.Sleep(time.Second)
		},
		"restart after Shutdown": func(c *watchedCluster) {
			c.Stop("n1")
			time.Sleep(time.Second)
			c.start("n1")
			c.join("n1", "n0")
		},
		"exit after a Leave whose messages are lost": func(c *watchedCluster) {
			c.setLinks("n1", memberlisttest.Conditions{Loss: 0.999999})
			_ = c.Nodes["n1"].Leave(time.Millisecond)
			c.crash("n1")
			time.Sleep(time.Second)
			c.start("n1")
			c.join("n1", "n0")
		},
	}
	for name, trouble := range troubles {
		for _, size := range []int{2, 5} {
			t.Run(fmt.Sprintf("%s/%d members", name, size), func(t *testing.T) {
				withWatchedCluster(t, size, func(c *watchedCluster) {
					trouble(c)
					c.SetAll(nearby)
					c.wantNoFailureFor(20 * time.Second)
					c.crash("n1") // it is watched again
					c.WantComplete(carefulCrashTime)
				})
			})
		}
	}
}

// Round trips suddenly take longer than a usual check.
func TestSlowAcksAreNoCrash(t *testing.T) {
	withWatchedCluster(t, 5, func(c *watchedCluster) {
		c.SetAll(memberlisttest.Conditions{Latency: 15 * time.Millisecond, Refuse: 1})
		c.setLinks("n1", memberlisttest.Conditions{Latency: 45 * time.Millisecond, Refuse: 1})
		c.reset("n1")
		c.wantNoFailureFor(5 * time.Second)
	})
}

// The member that is cut off sees the signs of a crash, too, but has no
// witness.
func TestMemberReturnsFromAnImitatedCrash(t *testing.T) {
	withWatchedCluster(t, 5, func(c *watchedCluster) {
		c.setLinks("n1", memberlisttest.Conditions{Refuse: 1, Loss: 0.999999})
		c.reset("n1")
		time.Sleep(500 * time.Millisecond)
		c.SetAll(nearby)
		c.WantComplete(time.Second)
		if all := c.takeFailures(); strings.Count(all, " at ") != 4 || strings.Count(all, "n1 at") != 4 {
			c.Errorf("declared dead: %s; want n1 at the four others", all)
		}
	})
}

func TestSeedThatRestartsAfterACrashIsFound(t *testing.T) {
	noReconnects := func(c *memberlist.Config) { c.ReconcileTimeout = 0 }
	for _, down := range []time.Duration{200 * time.Millisecond, 3 * time.Second, 9 * time.Second} {
		for name, tweaks := range map[string][]func(*memberlist.Config){"default": nil, "no reconnects": {noReconnects}} {
			t.Run(fmt.Sprint(name, "/", down), func(t *testing.T) {
				withWatchedCluster(t, 5, func(c *watchedCluster) {
					c.crash("n0")
					time.Sleep(down)
					c.WantComplete(0)
					c.start("n0")
					c.start("worker")
					c.join("worker", "n0")
					c.WantComplete(time.Second)
				}, tweaks...)
			})
		}
	}
}

// watchableTransport hides the type of a transport, and allows watches as told.
type watchableTransport struct {
	memberlist.Transport
	emulation.Seed
	allows bool
}

func (s watchableTransport) AllowsWatches() bool { return s.allows }

func TestWithoutWatches(t *testing.T) {
	for name, tweak := range map[string]func(*memberlist.Config){
		"DisableFastCrashDetection": func(c *memberlist.Config) { c.DisableFastCrashDetection = true },
		"disabled on the member":    func(c *memberlist.Config) { c.DisableFastCrashDetection = c.Name == "n1" },
		"DisableTcpPings":           func(c *memberlist.Config) { c.DisableTcpPings = true },
		"DisableTcpPingsForNode":    func(c *memberlist.Config) { c.DisableTcpPingsForNode = func(string) bool { return true } },
		"custom transport":          nodetest.TrustedTransport,
		"transport that declines": func(c *memberlist.Config) {
			c.Transport = watchableTransport{c.Transport, emulation.SeedOf(c.Transport), false}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withWatchedCluster(t, 3, func(c *watchedCluster) {
				if open := nodetest.Streams(c.Nodes["n1"]).Open(); open != 0 {
					c.Errorf("%d connections are open", open)
				}
				c.crash("n1")
				c.wantNoFailureFor(2 * time.Second)
				c.WantComplete(10 * time.Second)
			}, tweak)
		})
	}
}

// hashicorp/memberlist drops a stopped process only after a failed probe, which
// takes ProbeInterval, and the whole suspicion time.
func TestDisableFastCrashDetectionKeepsTheSuspicionTime(t *testing.T) {
	presets := map[string]*memberlist.Config{
		"LAN": memberlist.DefaultLANConfig(), "WAN": memberlist.DefaultWANConfig(), "local": memberlist.DefaultLocalConfig(),
	}
	stops := map[string]func(*watchedCluster){
		"crash":    func(c *watchedCluster) { c.crash("n1") },
		"Shutdown": func(c *watchedCluster) { c.Stop("n1") },
	}
	for name, preset := range presets {
		for how, stop := range stops {
			for _, size := range []int{2, 3, 5, longtest.Pick(12, 40)} {
				t.Run(fmt.Sprintf("%s/%s/%d", name, how, size), func(t *testing.T) {
					intervals := 1 + float64(preset.SuspicionMult)*max(1, math.Log10(float64(size)))
					earliest := time.Duration(intervals * float64(preset.ProbeInterval))
					withWatchedCluster(t, size, func(c *watchedCluster) {
						stop(c)
						c.wantNoFailureFor(earliest - preset.ProbeInterval/50) // a probe may be under way
						c.WantComplete(2 * earliest)
					}, func(c *memberlist.Config) {
						c.ProbeInterval, c.ProbeTimeout, c.IndirectChecks = preset.ProbeInterval, preset.ProbeTimeout, preset.IndirectChecks
						c.SuspicionMult, c.DisableFastCrashDetection = preset.SuspicionMult, true
					})
				})
			}
		}
	}
}

// These settings describe the network, and say nothing about the program's handlers.
func TestRefusalShortensASuspicionWithoutWatches(t *testing.T) {
	for name, tweak := range map[string]func(*memberlist.Config){
		"ProbeByStream":    func(c *memberlist.Config) { c.ProbeByStream = true },
		"custom transport": nodetest.TrustedTransport,
	} {
		t.Run(name, func(t *testing.T) {
			withWatchedCluster(t, 5, func(c *watchedCluster) {
				c.crash("n1")
				c.WantComplete(18 * time.Second)
			}, tweak, func(c *memberlist.Config) { c.SuspicionMult = 20 })
		})
	}
}

func TestCrashOnlyBeginsASuspicionWithoutASecondPath(t *testing.T) {
	withWatchedCluster(t, 3, func(c *watchedCluster) {
		c.crash("n1")
		c.wantNoFailureFor(2 * time.Second)
		c.WantComplete(crashTime)
	}, func(c *memberlist.Config) {
		c.Transport = watchableTransport{c.Transport, emulation.SeedOf(c.Transport), true}
	})
}

// The nodes look further along the ring for members that can be watched.
func TestCrashAmongMembersWithoutWatches(t *testing.T) {
	withWatchedCluster(t, 10, func(c *watchedCluster) {
		c.crash("n1")
		c.WantComplete(crashTime)
	}, func(c *memberlist.Config) { c.DisableFastCrashDetection = c.Name > "n1" })
}

func TestIdleMemberKeepsFourConnections(t *testing.T) {
	withWatchedCluster(t, 16, func(c *watchedCluster) {
		synctest.Sleep(7 * time.Minute) // longer than a stream is kept
		for name, m := range c.Nodes {
			if open := nodetest.Streams(m).Open(); open != 4 {
				c.Errorf("%s has %d connections", name, open)
			}
		}
		c.crash("n1")
		c.WantComplete(crashTime)
	}, func(c *memberlist.Config) { c.PushPullInterval = time.Hour })
}
