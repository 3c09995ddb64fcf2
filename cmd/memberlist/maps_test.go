package main

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/cluster/admin"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// shop is a member "a" with some data.
type shop struct {
	addr   string
	node   *cluster.Node
	prices *cluster.Map[int]
	blobs  *cluster.Map[[]byte]
}

// startShop also makes the test parallel.
func startShop(t *testing.T) *shop {
	t.Parallel()
	conf := localConfig("a")
	conf.Label = t.Name()
	node := cluster.New(conf, cluster.Options{MaxBytes: 8192})
	s := &shop{node: node, prices: cluster.OpenMap[int](node, "prices"), blobs: cluster.OpenMap[[]byte](node, "blobs")}
	cluster.OpenMap[int](node, "empty")
	t.Cleanup(func() { node.Close() })
	err := errors.Join(node.Start(t.Context()), cluster.OpenMemberMap[int](node, "load").Set(7),
		s.prices.Put("tea", 250), s.prices.PutTTL("toast", 90, 90*time.Minute), s.prices.Put("milk", 120),
		s.blobs.Put("a\tb", []byte("\x1b[2J\n\xff")))
	if err != nil {
		t.Fatal(err)
	}
	s.addr = node.Memberlist().LocalNode().Address()
	return s
}

// run returns the output, notes and error of a command, with single spaces.
func (s *shop) run(t *testing.T, command string, args ...string) string {
	var out strings.Builder
	args = append([]string{command, "-label", t.Name(), "-timeout", "30s", s.addr}, args...)
	if err := run(t.Context(), args, &out, &out); err != nil {
		out.WriteString("error: " + err.Error())
	}
	return regexp.MustCompile(" +").ReplaceAllString(strings.TrimSpace(out.String()), " ")
}

func TestMapCommands(t *testing.T) {
	t.Parallel()
	const head, unknown = "KEY WRITER TTL VALUE", `; the members list "blobs", "empty", "load" (member map), "prices"`
	for command, want := range map[string]string{ // "…" stands for the rest of a word
		"maps":                        "NAME KIND KEYS BYTES REPLICAS\nblobs map 1 9 1\nempty map 0 0 1\nload member map 1 2 1\nprices map 3 20 1",
		"maps prices t":               head + "\ntea a none 250\ntoast a 1h… 90",
		"maps blobs":                  head + "\n" + `"a\tb" a none "\x1b[2J\n\xff"`,
		"maps empty -json":            "[]",
		"get load a":                  head + "\na a none 7",
		"get prices tea -json":        `{"key":"tea","value":"250","writer":"a"}`,
		"get prices te":               `error: "prices" has no key with this name`,
		"get price tea":               `error: found no map "price"` + unknown,
		"put price tea 1":             `error: found no map "price"` + unknown,
		"delete load a":               `error: found no map "load"` + unknown,
		"put prices toast -5":         head + "\ntoast memberlist-put-… 1h… -5",
		"put prices toast 5 -ttl 0":   head + "\ntoast memberlist-put-… none 5",
		"put empty new 5 -ttl 9h30m":  head + "\nnew memberlist-put-… 9h… 5",
		"delete prices nothing -json": `{"existed":false,"key":"nothing"}`,
	} {
		t.Run(command, func(t *testing.T) {
			args := strings.Fields(command)
			got := startShop(t).run(t, args[0], args[1:]...)
			if !regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(want), "…", `\w+`) + "$").MatchString(got) {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
	}
}

func TestMemberHasWriteWhenCommandReturns(t *testing.T) {
	s := startShop(t)
	out := s.run(t, "put", "-force", "prices", "tea", "cheap")
	if _, _, err := s.prices.Lookup("tea"); !errors.Is(err, cluster.ErrUndecodable) || !strings.Contains(out, "the value is not JSON") {
		t.Errorf("after put: %v; the command says %q", err, out)
	}
	out = s.run(t, "delete", "prices", "tea")
	if _, ok, err := s.prices.Lookup("tea"); ok || err != nil || out != "" {
		t.Errorf("after delete: %v, %v; the command says %q", ok, err, out)
	}
}

func TestForceStoresNull(t *testing.T) {
	s := startShop(t)
	out := s.run(t, "put", "-force", "prices", "tea", "null")
	if n, ok := s.prices.Get("tea"); n != 0 || !ok || !strings.Contains(out, "the type has no null") {
		t.Errorf("got %d, %v; the command says %q", n, ok, out)
	}
}

// A member that only keeps a map for others does not know its type.
func TestPutRefusesWhatNobodyCanCheck(t *testing.T) {
	s := startShop(t)
	conf := localConfig("job")
	conf.Label = t.Name()
	job := cluster.New(conf, cluster.Options{Seeds: discover.Static(s.addr)})
	if err := errors.Join(job.Start(t.Context()), cluster.OpenMap[int](job, "tenant").Put("seats", 3), job.Close()); err != nil {
		t.Fatal(err)
	}
	if out := s.run(t, "put", "tenant", "seats", "null"); !strings.Contains(out, "error: the value cannot be checked") {
		t.Errorf("put says %q", out)
	}
	if out := s.run(t, "get", "-raw", "tenant", "seats"); out != "3" {
		t.Errorf("after the refusal, the value is %q", out)
	}
	s.run(t, "put", "-force", "tenant", "seats", "4")
	if out := s.run(t, "get", "-raw", "tenant", "seats"); out != "4" {
		t.Errorf("after put -force, the value is %q", out)
	}
}

// The other values of a map say nothing about its type.
func TestPutAsksForTheType(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ name, value, refusal string }{
		"no JSON":            {"flags", "False", `member "a" reads "flags" as bool, and the value is not JSON`},
		"JSON of a string":   {"flags", `"yes"`, "as bool, and cannot decode"},
		"first key":          {"empty", "one", "the value is not JSON"},
		"long and no JSON":   {"flags", strings.Repeat("x", admin.MaxData+1), "the value is not JSON"},
		"binary type":        {"times", "12", "as time.Time, and cannot decode"},
		"address as text":    {"addrs", "2001:db8::1234:5678", "as netip.Addr, and cannot decode the value: it is text"},
		"damaged address":    {"addrs", "10.1", "it is text"},
		"binary address":     {"addrs", "\x0a\x01\x02\x03", ""},
		"no text form":       {"counts", "12345678", "it is text"},
		"stored as text":     {"links", "https://shop.example/tea", ""},
		"unknown field":      {"rollouts", `{"Precent":75}`, "Precent: the type has no such field"},
		"known field":        {"rollouts", `{"percent":75}`, ""},
		"null":               {"flags", "null", "the type has no null"},
		"null in a field":    {"rollouts", `{"Percent":null}`, "Percent: the type has no null"},
		"null for a pointer": {"rollouts", "null", ""},
		"null as text":       {"names", "null", ""},
		"long and unknown":   {"rollouts", `{"Precent":75}` + strings.Repeat(" ", admin.MaxData), "no such field"},
		"JSON":               {"flags", "false", ""},
		"text after digits":  {"names", "Ann", ""},
		"digits as text":     {"names", "678", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := startShop(t)
			cluster.OpenMap[bool](s.node, "flags")
			cluster.OpenMap[time.Time](s.node, "times")
			cluster.OpenMap[netip.Addr](s.node, "addrs")
			cluster.OpenMap[*url.URL](s.node, "links")
			cluster.OpenMap[*struct{ Percent int }](s.node, "rollouts")
			cluster.OpenMap[counter](s.node, "counts")
			if err := cluster.OpenMap[string](s.node, "names").Put("k", "12345"); err != nil {
				t.Fatal(err)
			}
			out := s.run(t, "put", test.name, "k", test.value)
			isStored := slices.ContainsFunc(s.node.Inspect(1), func(m cluster.SpaceInfo) bool {
				return m.Name == test.name && m.Len == 1 && m.Entries[0].Value == test.value
			})
			switch {
			case test.refusal == "" && (!isStored || !strings.HasPrefix(out, "KEY")):
				t.Errorf("stored: %v; want that, and no warning: %s", isStored, out)
			case test.refusal != "" && (isStored || !strings.HasPrefix(out, "error: ") || !strings.Contains(out, test.refusal)):
				t.Errorf("stored: %v; want the error %q: %s", isStored, test.refusal, out)
			}
		})
	}
}

// counter has a binary form, and no text form.
type counter uint64

func (c counter) MarshalBinary() ([]byte, error) {
	return binary.BigEndian.AppendUint64(nil, uint64(c)), nil
}

func (c *counter) UnmarshalBinary(b []byte) error {
	*c = counter(binary.BigEndian.Uint64(b))
	return nil
}

// A file may have the bytes that get -raw has printed, but not an address as text.
func TestPutAddressFromFile(t *testing.T) {
	s := startShop(t)
	addrs := cluster.OpenMap[netip.Addr](s.node, "addrs")
	file := filepath.Join(t.TempDir(), "value")
	for content, want := range map[string]string{"ABCD": "65.66.67.68", "2001:db8::1234:5678\n": "invalid IP"} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		out := s.run(t, "put", "-value-file", file, "addrs", want)
		if got, _ := addrs.Get(want); got.String() != want {
			t.Errorf("%q: the program reads %v; the command says %s", content, got, out)
		}
	}
}

func TestDepartedVisitorsAreListedOnRequest(t *testing.T) {
	s := startShop(t)
	s.run(t, "get", "prices", "tea")
	for begun := time.Now(); !strings.Contains(s.run(t, "members", "-state", "left"), "memberlist-get-"); time.Sleep(10 * time.Millisecond) {
		if time.Since(begun) > time.Minute {
			t.Fatal("-state left does not list the visitor")
		}
	}
	if out := s.run(t, "members"); strings.Contains(out, "memberlist-get-") || !strings.Contains(out, "\na ") {
		t.Errorf("members: %s", out)
	}
}

// pager is an output that blocks until its reader closes quit.
type pager struct{ opened, quit chan struct{} }

func (p pager) Write([]byte) (int, error) {
	close(p.opened)
	<-p.quit
	return 0, io.ErrClosedPipe
}

func TestCommandLeavesBeforeItPrints(t *testing.T) {
	s := startShop(t)
	out, result := pager{make(chan struct{}), make(chan struct{})}, make(chan error, 1)
	go func() {
		result <- run(t.Context(), []string{"maps", "-label", t.Name(), "-timeout", "30s", s.addr, "prices"}, out, io.Discard)
	}()
	select {
	case <-out.opened:
	case err := <-result:
		t.Fatalf("nothing is printed: %v", err)
	}
	for begun := time.Now(); s.node.Memberlist().NumMembers() > 1; time.Sleep(10 * time.Millisecond) {
		if time.Since(begun) > time.Minute {
			t.Error("the visitor stays while its output is blocked")
			break
		}
	}
	close(out.quit)
	if err := <-result; !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v, want the error of the output", err)
	}
}

func TestBinaryValueIsUnchanged(t *testing.T) {
	s := startShop(t)
	const value = "\x00\xff\r\n"
	file := filepath.Join(t.TempDir(), "value")
	if err := os.WriteFile(file, []byte(value), 0o600); err != nil {
		t.Fatal(err)
	}
	var printed entry
	out := s.run(t, "put", "-json", "-value-file", file, "blobs", "k")
	err := json.Unmarshal([]byte(out), &printed)
	if stored, _ := s.blobs.Get("k"); err != nil || string(stored) != value || string(printed.ValueBase64) != value {
		t.Errorf("the member has %q, and the command says %s", stored, out)
	}
	var raw strings.Builder
	err = run(t.Context(), []string{"get", "-raw", "-label", t.Name(), "-timeout", "30s", s.addr, "blobs", "k"}, &raw, &raw)
	if err != nil || raw.String() != value {
		t.Errorf("get -raw prints %q, and returns %v", raw.String(), err)
	}
}

// recorder has the mode of a file, but keeps what is written.
type recorder struct {
	fs.File
	strings.Builder
}

func TestPutShortensValueOnlyOnTerminal(t *testing.T) {
	s := startShop(t)
	files := fstest.MapFS{"terminal": {Mode: fs.ModeDevice | fs.ModeCharDevice}, "pipe": {Mode: fs.ModeNamedPipe}}
	long := strings.Repeat("x", 2000)
	for _, test := range []struct{ output, flag, value, want string }{
		{"terminal", "-json=false", long, " (2000 bytes)\n"},
		{"terminal", "-json=false", "short", " short\n"},
		{"terminal", "-json", long, long},
		{"pipe", "-json=false", long, long},
	} {
		file, err := files.Open(test.output)
		if err != nil {
			t.Fatal(err)
		}
		out := &recorder{File: file}
		err = run(t.Context(), []string{"put", test.flag, "-label", t.Name(), "-timeout", "30s", s.addr, "blobs", "k", test.value}, out, io.Discard)
		if err != nil || !strings.Contains(out.String(), test.want) {
			t.Errorf("%s, %s: got %.100q, %v; want %.20q", test.output, test.flag, out, err, test.want)
		}
	}
}

func TestValuesAsPeopleSaveThem(t *testing.T) {
	s := startShop(t)
	for _, test := range []struct{ name, key, value, want, note string }{
		{"prices", "tea", "\ufeff1\r\n", `"1\r\n"`, "byte order mark"},
		{"prices", "new", "\xff\xfe2\x00", "2", "byte order mark"},
		{"blobs", "k", "\ufeff4", `"\ufeff4"`, ""},
		{"blobs", "k", "Grüße ", `"Grüße "`, ""},
	} {
		notes, table, _ := strings.Cut(s.run(t, "put", test.name, test.key, test.value), "KEY")
		if !strings.HasSuffix(table, " "+test.want) || !strings.Contains(notes, test.note) || test.note == "" && notes != "" {
			t.Errorf("%q: got %s%s", test, notes, table)
		}
	}
}

// The download takes 8 seconds, which is longer than defaultTimeout.
func TestSlowDownload(t *testing.T) {
	for name, test := range map[string]struct {
		timeout time.Duration
		crash   bool
		want    string
	}{
		"default":              {want: "<nil>"},
		"timeout":              {timeout: time.Second, want: "has not finished within 1s"},
		"only replica crashes": {crash: true, want: "lost during the download"},
	} {
		synctest.Test(t, func(t *testing.T) {
			network := testbed.Network(t)
			member := startInMemory(t, network, "member", cluster.Options{})
			r, value := &request{conf: new(memberlist.Config), timeout: test.timeout}, make([]byte, 800_000)
			rand.Read(value)
			if err := errors.Join(r.applyFlags(), cluster.OpenMap[[]byte](member, "m").Put("k", value)); err != nil {
				t.Fatal(err)
			}
			visitor := startInMemory(t, network, "visitor", cluster.Options{Seeds: discover.Static(network.Addr("member")), Visitor: true})
			network.SetAll(memberlisttest.Conditions{Bandwidth: 800_000})
			if test.crash {
				time.AfterFunc(time.Second, func() { network.Crash("member") })
			}
			if _, err := r.readMap(t.Context(), visitor, "m"); !strings.Contains(fmt.Sprint(err), test.want) {
				t.Errorf("%s: got %v, want %s", name, err, test.want)
			}
		})
	}
}

func startInMemory(t *testing.T, network *memberlisttest.Network, name string, opts cluster.Options) *cluster.Node {
	conf := localConfig(name)
	conf.Transport = network.Transport(name)
	node := cluster.New(conf, opts)
	t.Cleanup(func() { node.Close() })
	if err := node.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return node
}

// The command waits, because the only replica has no room for its standard input.
func TestSignalMakesCommandLeave(t *testing.T) {
	longtest.Require(t)
	if runtime.GOOS == "windows" {
		t.Skip("Windows cannot send these signals")
	}
	t.Parallel()
	program := filepath.Join(proctest.Build(t, ".", "."), "memberlist")
	for _, signal := range []os.Signal{os.Interrupt, syscall.SIGTERM} {
		t.Run(signal.String(), func(t *testing.T) {
			s := startShop(t)
			put := proctest.Start(t, "put", exec.Command(program, "put", s.addr, "prices", "k", "-value-file", "-", "-force", "-label", t.Name(), "-timeout", "1h"))
			put.TypeLine(strings.Repeat("x", 20_000))
			put.Stdin.Close()
			put.Expect("not JSON")
			put.Signal(signal)
			put.WantExit(1)
			put.Expect("interrupted: the write is not confirmed")
			if members := s.run(t, "members", "-state", "left"); !strings.Contains(members, "memberlist-put-") {
				t.Errorf("the command has not left:\n%s", members)
			}
		})
	}
}

// The only replica has no room for the value.
func TestRefusedWriteIsAnError(t *testing.T) {
	longtest.Require(t)
	out := startShop(t).run(t, "put", "-timeout", "10s", "blobs", "k", strings.Repeat("x", 20_000))
	if !strings.HasPrefix(out, "error: the write is not confirmed") {
		t.Errorf("got %.200s", out)
	}
}

func TestMapsWithoutPackageCluster(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	addr := startNode(t, "a", func(c *memberlist.Config) { c.SecretKey = nil }).LocalNode().Address()
	err := run(t.Context(), []string{"maps", "-label", "test", addr}, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "do not use package cluster") {
		t.Errorf("got %v", err)
	}
}

// None of these connects: the arguments are checked first.
func TestWrongArgumentsForMaps(t *testing.T) {
	for _, args := range []string{
		"put 127.0.0.1 m k", "put -value-file f 127.0.0.1 m k v", "put 127.0.0.1 m k two words", "get -ttl 1h 127.0.0.1 m k",
		"put -ttl 60 127.0.0.1 m k v", "put -ttl -1s 127.0.0.1 m k v", "put 127.0.0.1 m k v -ttl", "delete 127.0.0.1 m",
	} {
		if err := run(t.Context(), strings.Fields(args), io.Discard, io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%s: %v", args, err)
		}
	}
}

func TestArgumentsThatLookLikeFlags(t *testing.T) {
	r := &request{conf: memberlist.DefaultLANConfig(), notes: io.Discard}
	err := r.parse(r.flags(), []string{"-json", "-1.5", "--label", "-2", "", "-near=a", "-", "--", "-tcp", "--", "-x"})
	want := []string{"-1.5", "", "-", "-tcp", "--", "-x"}
	if err != nil || !slices.Equal(r.args, want) || !r.json || r.tcp || r.conf.Label != "-2" || r.near != "a" {
		t.Errorf("got %+v, %v", r, err)
	}
}
