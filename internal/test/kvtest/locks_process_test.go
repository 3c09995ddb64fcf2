//go:build unix

package kvtest

// This file tests locks with real processes on the loopback interface. They append their
// events to one file, which orders the events without a clock. On a busy machine any holder
// may lose its lock, so the test allows that, provided that Do says so.

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

// lockerEnv makes the test program run a member. It has one line each for the test's
// directory, the member's name, and its seeds.
const lockerEnv = "KVTEST_LOCKER"

// lockerKeys are the keys of all members. A member that is told to stay keeps the first one.
var lockerKeys = []string{"kept", "p", "q", "r", "s"}

func TestMain(m *testing.M) {
	if args := os.Getenv(lockerEnv); args != "" {
		lines := strings.Split(args, "\n")
		log.Fatal(runLocker(lines[0], lines[1], lines[2:]))
	}
	m.Run()
}

// runLocker takes each lock again and again, until its input ends. After the line "stay",
// it keeps the first lock until the next line.
func runLocker(dir, name string, seeds []string) error {
	events, err := os.OpenFile(filepath.Join(dir, "events"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.AdvertisePort = name, "127.0.0.1", 0, 0
	conf.Label = fmt.Sprint(os.Getppid(), " locks") // other tests may get the ports of killed members
	conf.ProbeInterval, conf.ProbeTimeout, conf.MayStartEmpty = 200*time.Millisecond, 100*time.Millisecond, len(seeds) == 0
	node := cluster.New(conf, cluster.Options{Dir: filepath.Join(dir, name), Seeds: discover.Static(seeds...)})
	locks := cluster.OpenLocks(node, "locks", cluster.KVOptions{Voters: voters})
	if err := node.Start(context.Background()); err != nil {
		return err
	}
	fmt.Println("started at", node.Self().Addr)
	var stays atomic.Bool
	for _, key := range lockerKeys {
		go func() {
			for {
				lockOnce(locks, key, events, func() bool { return key == lockerKeys[0] && stays.Load() })
				time.Sleep(100 * time.Millisecond)
			}
		}()
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		stays.Store(lines.Text() == "stay")
	}
	return errors.New("the input has ended")
}

// lockOnce calls Do, and records when the callback begins and ends, and the result.
func lockOnce(locks *cluster.Locks, key string, events *os.File, stays func() bool) {
	var held uint64
	err := locks.Do(context.Background(), key, func(ctx context.Context, token uint64) error {
		held = token
		fmt.Fprintln(events, "begin", key, token)
		isStaying := stays()
		if isStaying {
			fmt.Println("stays with", token)
		}
		for time.Sleep(50 * time.Millisecond); isStaying && stays() && ctx.Err() == nil; {
			time.Sleep(50 * time.Millisecond)
		}
		fmt.Fprintln(events, "end", key, token)
		return nil
	})
	switch {
	case err == nil:
		fmt.Fprintln(events, "success", key, held)
	case errors.Is(err, cluster.ErrLockLost):
		fmt.Println("has lost", held)
	default:
		log.Fatal(err)
	}
}

func TestLocksHoldUnderSignals(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	l := &lockers{t: t, dir: t.TempDir(), addrs: make(map[string]string)}
	want(t, os.WriteFile(filepath.Join(l.dir, "events"), nil, 0o600), nil)
	a, b, c, x := l.start("a"), l.start("b"), l.start("c"), l.start("x")
	l.awaitProgress(lockerKeys)

	token := l.stay(x)
	x.Signal(syscall.SIGSTOP)
	l.awaitProgress(lockerKeys)
	x.TypeLine("go on")
	x.Signal(syscall.SIGCONT)
	x.Expect("^has lost " + token + "$")

	token = l.stay(x) // through the failovers of two voters
	a.Signal(syscall.SIGSTOP)
	l.awaitProgress(lockerKeys[1:])
	a.Signal(syscall.SIGCONT)
	l.awaitProgress(lockerKeys[1:])
	b.Signal(syscall.SIGKILL)
	b.WantExit(-1)
	l.awaitProgress(lockerKeys[1:])
	l.start("b")
	x.TypeLine("go on")
	l.awaitProgress(lockerKeys)
	t.Logf("the holder has outlasted the failovers: %v", !strings.Contains(x.Output(), "has lost "+token))

	for _, holder := range []*proctest.Process{x, c} {
		l.stay(holder)
		holder.Signal(syscall.SIGKILL)
		holder.WantExit(-1)
		l.awaitProgress(lockerKeys)
	}
	l.check()
}

// lockers are the processes of a test.
type lockers struct {
	t     *testing.T
	dir   string
	addrs map[string]string // by member
}

func (l *lockers) start(name string) *proctest.Process {
	args := []string{l.dir, name}
	for other, addr := range l.addrs {
		if other != name {
			args = append(args, addr)
		}
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), lockerEnv+"="+strings.Join(args, "\n"))
	p := proctest.Start(l.t, name, cmd)
	l.addrs[name] = p.Expect(`^started at (.*)$`)[1]
	return p
}

// stay returns when a process keeps the first lock.
func (l *lockers) stay(p *proctest.Process) (token string) {
	earlier := strings.Count(p.Output(), "stays with")
	p.TypeLine("stay")
	return p.Expect(fmt.Sprintf(`(?s)\A(?:.*?^stays with (\d+)$){%d}`, earlier+1))[1]
}

func (l *lockers) events() string {
	data, err := os.ReadFile(filepath.Join(l.dir, "events"))
	want(l.t, err, nil)
	return string(data[:strings.LastIndexByte(string(data), '\n')+1])
}

// awaitProgress waits until more calls have succeeded for each key than can be in progress now.
func (l *lockers) awaitProgress(keys []string) {
	l.t.Helper()
	from, begun := len(l.events()), time.Now()
	for _, key := range keys {
		for strings.Count(l.events()[from:], "success "+key+" ") <= len(l.addrs) {
			if time.Sleep(100 * time.Millisecond); time.Since(begun) > 2*proctest.Patience {
				l.t.Fatalf("no member gets the lock %q", key)
			}
		}
	}
}

// check makes sure that no token is given twice, and that each successful call has had the
// highest token from the begin of its callback to the end.
func (l *lockers) check() {
	type hold struct {
		key   string
		token uint64
	}
	highest, hasBegun, wasAlone := make(map[string]uint64), make(map[hold]bool), make(map[hold]bool)
	for line := range strings.Lines(l.events()) {
		var event string
		var h hold
		want(l.t, errOf(fmt.Sscan(line, &event, &h.key, &h.token)), nil)
		switch {
		case event == "begin" && hasBegun[h]:
			l.t.Errorf("two callbacks get %+v", h)
		case event == "begin":
			hasBegun[h], highest[h.key] = true, max(highest[h.key], h.token)
		case event == "end":
			wasAlone[h] = highest[h.key] == h.token
		case !wasAlone[h]:
			l.t.Errorf("Do returns nil for %+v, although a higher token has begun before its callback has ended", h)
		}
	}
	l.t.Logf("%d callbacks have run", len(hasBegun))
}
