package memberlist_test

import (
	"io"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/memberlist/memberlist/memberlisttest"
)

// hasFastCrashTag reports whether the tests are built with the tag memberlist_fastcrash.
func hasFastCrashTag() bool {
	info, _ := debug.ReadBuildInfo()
	return slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && strings.Contains(s.Value, "memberlist_fastcrash")
	})
}

// With the shortest timers here, hashicorp/memberlist reports a crash after more
// than three seconds.
func TestCrashTiming(t *testing.T) {
	lanWith := func(change func(*memberlist.Config)) func() *memberlist.Config {
		return func() *memberlist.Config {
			conf := memberlist.DefaultLANConfig()
			change(conf)
			return conf
		}
	}
	for _, test := range []struct {
		name   string
		config func() *memberlist.Config
		isFast bool
	}{
		{"DefaultLANConfig", memberlist.DefaultLANConfig, hasFastCrashTag()},
		{"DefaultWANConfig", memberlist.DefaultWANConfig, hasFastCrashTag()},
		{"DefaultLocalConfig", memberlist.DefaultLocalConfig, hasFastCrashTag()},
		{"a literal", literal, hasFastCrashTag()},
		{"HostTimeout", lanWith(func(c *memberlist.Config) { c.HostTimeout = time.Second }), true},
		{"DisableFastCrashDetection", lanWith(func(c *memberlist.Config) { c.DisableFastCrashDetection = true }), false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				switch took := timeToDetectCrash(t, test.config); {
				case test.isFast && took > time.Second:
					t.Errorf("a crash is known after %v, want less than a second", took)
				case !test.isFast && took < 3*time.Second:
					t.Errorf("a crash is known after %v, sooner than with hashicorp/memberlist", took)
				}
			})
		})
	}
}

// literal returns a configuration that is not based on a default one.
func literal() *memberlist.Config {
	return &memberlist.Config{
		ProtocolVersion: memberlist.ProtocolVersion2Compatible, TCPTimeout: 10 * time.Second,
		ProbeInterval: time.Second, ProbeTimeout: 500 * time.Millisecond, IndirectChecks: 3,
		SuspicionMult: 4, SuspicionMaxTimeoutMult: 6, RetransmitMult: 4,
		GossipInterval: 200 * time.Millisecond, GossipNodes: 3, UDPBufferSize: 1400,
	}
}

// timeToDetectCrash returns how soon the first of two members drops a third one
// that has crashed.
func timeToDetectCrash(t *testing.T, config func() *memberlist.Config) time.Duration {
	network := memberlisttest.NewNetwork(t, memberlisttest.WithSeed(1))
	start := func(name string) *memberlist.Memberlist {
		conf := config()
		conf.Name, conf.Transport, conf.LogOutput = name, network.Transport(name), io.Discard
		list, err := memberlist.Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { list.Shutdown() })
		if _, err := list.Join([]string{network.Addr("a")}); err != nil {
			t.Fatal(err)
		}
		return list
	}
	a, b, _ := start("a"), start("b"), start("c")
	time.Sleep(time.Minute)
	network.Crash("c")
	crashed := time.Now()
	for a.NumMembers() == 3 && b.NumMembers() == 3 {
		if time.Sleep(10 * time.Millisecond); time.Since(crashed) > 10*time.Minute {
			t.Fatal("the crash is not detected")
		}
	}
	return time.Since(crashed)
}

// A program may use its Config again, and give the next node a HostTimeout.
func TestCreateDoesNotKeepTheTimingInTheConfig(t *testing.T) {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput = "a", "127.0.0.1", 0, io.Discard
	list, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	defer list.Shutdown()
	if conf.DisableFastCrashDetection || conf.BindPort == 0 {
		t.Errorf("after Create, DisableFastCrashDetection is %t and BindPort %d", conf.DisableFastCrashDetection, conf.BindPort)
	}
}
