//go:build unix

package restarts

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

// counterEnv makes the test program run a member. Its arguments are the Dir, whose last
// element is the member's name, and the seeds.
const counterEnv = "RESTARTS_COUNTER"

func TestMain(m *testing.M) {
	if os.Getenv(counterEnv) == "" {
		os.Exit(m.Run())
	}
	if err := runCounter(os.Args[1], os.Args[2:]); err != nil {
		log.Fatal(err)
	}
}

// runCounter counts the lines of the standard input in a shard, until SIGTERM.
func runCounter(dir string, seeds []string) error {
	stopped, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	conf := memberlist.DefaultLocalConfig()
	conf.Name, conf.BindAddr, conf.BindPort = filepath.Base(dir), "127.0.0.1", 0
	opts := cluster.Options{Dir: dir}
	if len(seeds) > 0 {
		opts.Seeds = discover.Static(seeds...)
	}
	node := cluster.New(conf, opts)
	shards, counts := cluster.OpenShards(node, "counter", 1, cluster.WithSplitBrain()), cluster.OpenMap[int](node, "counts")
	if err := node.Start(stopped); err != nil {
		return err
	}
	go shards.Run(context.Background(), func(ctx context.Context, shard cluster.Shard) {
		_ = add.Handle(shard, func(ctx context.Context, key string, n int) (total int, err error) {
			err = counts.Update(key, func(old int, _ bool) (int, error) { total = old + n; return total, nil })
			return total, errors.Join(err, node.Sync(ctx))
		})
		<-ctx.Done()
	})
	fmt.Println("started at", node.Self().Addr)
	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			ctx, cancel := context.WithTimeout(stopped, proctest.Patience)
			total, err := add.Call(ctx, shards, "key", 1)
			cancel()
			fmt.Println(lines.Text(), total, err)
		}
	}()
	<-stopped.Done()
	return errors.Join(node.Drain(context.Background()), node.Close())
}

func TestCommandFreesStaleProcess(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	command, root := filepath.Join(proctest.Build(t, ".", "../../../cmd/memberlist"), "memberlist"), t.TempDir()
	start := func(name string, seeds ...string) (p *proctest.Process, addr string) {
		cmd := exec.Command(os.Args[0], append([]string{filepath.Join(root, name)}, seeds...)...)
		cmd.Env = append(os.Environ(), counterEnv+"=1")
		p = proctest.Start(t, name, cmd)
		return p, p.Expect(`^started at (.*)$`)[1]
	}
	stop := func(p *proctest.Process) {
		p.Signal(syscall.SIGTERM)
		p.WantExit(0)
	}
	a, addr := start("a")
	b, _ := start("b", addr)
	b.TypeLine("first")
	b.Expect(`^first 1 <nil>$`)
	stop(a)
	b.TypeLine("second")
	b.Expect(`^second 2 <nil>$`)
	stop(b)

	a, _ = start("a")
	a.TypeLine("third")
	advice := a.Expect(`shard_stuck.*run: memberlist (remove \S+ b)\b`)[1]
	if strings.Contains(a.Output(), "third") {
		t.Fatal("the shard has run on stale state")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if out, err := exec.CommandContext(ctx, command, strings.Fields(advice)...).CombinedOutput(); err != nil || string(out) != "removed b\n" {
		t.Fatalf("memberlist %s: %v\n%s", advice, err, out)
	}
	a.Expect(`^third 2 <nil>$`)
	stop(a)

	a, _ = start("a")
	a.TypeLine("fourth")
	a.Expect(`^fourth 3 <nil>$`)
}
