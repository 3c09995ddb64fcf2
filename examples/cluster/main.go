// Cluster runs several nodes in one process, on an in-memory network. It shows
// in which state each node sees the others, and how 16 shards move between them,
// while you kill processes, stall them, pull cables and partition the network. A
// shard is a piece of work that should run on exactly one node.
//
//	go run ./examples/cluster -http 127.0.0.1:8080    a picture in the browser
//	go run ./examples/cluster                 a live table; type a command and Enter
//	go run ./examples/cluster -n 8 -for 20s   the same for 20 s; a script kills the last node
//	go run ./examples/cluster -script "agreed kill 2; 15s restart 2; agreed leave 3; agreed quit"
//	go run ./examples/cluster -script "agreed kill 1; agreed pause 2; agreed unplug 3; agreed quit"
//
// The last script shows three failures. The nodes have a Config.HostTimeout of
// 1 s. So they know of a crash immediately, and of a pulled cable after a second,
// while they tolerate a stalled process for five seconds. The unplugged node
// itself needs half a minute to declare all others dead. So the times count only
// the nodes that could reach the failed node, and keep running.
//
// The page in the browser draws the nodes with their packets, their shards and a
// shared color. It has buttons for the commands, and links to the status pages
// of the nodes. With -http, only a script kills a node by itself.
//
// In a terminal the program shows a table with the latest events below it. If
// the output is not a terminal, it prints only the events. Each row of the
// table is a node: its address, the latest round-trip time of a probe to it,
// the states in which it sees the other nodes, and the shards that it runs. They
// start after 5 seconds. Commands may be shortened, such as k 2 for kill 2:
//
//	kill 2         end the process of node2 without notice; the others mark it dead immediately
//	unplug 2       pull the cable of node2; its host is silent, so it is dead after the HostTimeout of 1 s
//	pause 2        stall the process of node2; its host answers, so it is suspected first, then dead
//	continue 2     resume node2 after pause; it refutes its death
//	leave 2        node2 hands its shards over and leaves; the others mark it left immediately
//	restart 2      start node2 again after kill or leave, at its old address
//	partition 1 2  disconnect node1 and node2 from the others; each side marks the other dead
//	heal           end the partition, and plug all cables in; the nodes reconnect
//	write 2 blue   change the shared color on node2: blue, green, yellow or violet
//	add            start one more node
//	status         show how the nodes see each other; also list or members
//	help           show this list
//	quit           end the program
//
// Each step of a script has a time since the start and a command. Instead of a
// time, "agreed" waits until all nodes have seen each other in the correct
// state for half a second. When the program ends, it checks that all running
// nodes have seen every change. If not, it prints the changes that are missing
// and exits with 1.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

const (
	// updateInterval is the time between two updates of the table. It looks
	// immediate.
	updateInterval = 50 * time.Millisecond
	// progressInterval is the maximum time without a line of output. After a
	// longer silence, the program would seem to hang.
	progressInterval = 5 * time.Second
	// agreedPause is the time between an agreement and a step that waits for
	// it. In that time the nodes open their watches, without which a crash is
	// known only after seconds.
	agreedPause = 500 * time.Millisecond
)

func main() {
	size := flag.Int("n", 5, "how many `nodes` to start with")
	limit := flag.Duration("for", 0, "end after this `time`; 0 runs until quit or interrupted")
	script := flag.String("script", "", "commands to run, such as \"5s kill 2; agreed restart 2\"")
	addr := flag.String("http", "", "show the cluster in a browser at this `address`")
	flag.Parse()
	if err := run(*size, *limit, *script, *addr); err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}

// run runs the program. The parameters are the values of the flags.
func run(size int, limit time.Duration, script, addr string) error {
	if size < 1 {
		return fmt.Errorf("-n %d: the cluster needs at least one node", size)
	}
	live := isTerminal(os.Stdout)
	if script == "" && addr == "" && (limit > 0 || !live) { // probably no user types commands
		script = fmt.Sprintf("agreed kill %d", size)
	}
	steps, err := parseScript(script)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	typed := make(chan string)
	// If only the output is redirected, the program may be a background job,
	// which must not read from the terminal.
	if live || !isTerminal(os.Stdin) {
		go readLines(typed)
	}
	s := newApp(newNetwork(), newScreen(os.Stdout, live), typed, steps, limit)
	defer s.cluster.close()
	url := ""
	if addr != "" {
		if url, err = s.web.listen(addr); err != nil {
			return err
		}
	}
	s.screen.open()
	if url != "" {
		s.log("the cluster is shown at %s", url)
	}
	err = s.run(ctx, size)
	s.screen.close()
	return errors.Join(err, s.result(ctx))
}

// app is the state of the program. A single goroutine owns it.
type app struct {
	cluster cluster
	web     *web
	typed   <-chan string // lines that the user types
	watch   watch
	shards  placement // where each shard has run last
	screen  *screen
	events  []event  // the latest ones, for the web page
	losses  []string // why colors are gone since the latest command
	script  []step   // the remaining steps
	begun   time.Time
	limit   time.Duration // after which the program ends; 0 means no limit
	printed time.Time     // when the last line was printed
	pending string        // a command that was typed without its node; the next line may be the node's number
	done    bool          // the command quit was executed
}

// newApp returns an app whose cluster has no nodes yet.
func newApp(net *network, screen *screen, typed <-chan string, script []step, limit time.Duration) *app {
	s := &app{
		cluster: newCluster(net), web: newWeb(), typed: typed, screen: screen,
		script: script, begun: time.Now(), limit: limit,
	}
	s.watch = watch{took: make(map[string]float64), disagreeSince: s.begun}
	return s
}

// event is a line that describes what happened, such as "node2 was killed".
type event struct {
	At   float64 `json:"at"` // in seconds since the start
	Text string  `json:"text"`
}

// maxEvents is the maximum number of events that the page shows. Older ones are
// dropped, so that a long run does not grow.
const maxEvents = 200

// run starts the nodes. It then executes the script and the commands of the
// user until the command quit is executed or ctx is done.
func (s *app) run(ctx context.Context, size int) error {
	for range size {
		if err := s.execute(command{verb: "add"}); err != nil {
			return err
		}
	}
	tick := time.NewTicker(updateInterval)
	defer tick.Stop()
	for !s.done {
		select {
		case <-ctx.Done():
			return nil
		case line := <-s.typed:
			s.runTyped(line)
		case call := <-s.web.calls: // sent by an HTTP handler
			call(s)
		case <-tick.C:
			s.update()
			s.runScript()
		}
	}
	return nil
}

// update reads the member tables of the nodes and reports changes.
func (s *app) update() {
	c := &s.cluster
	var lines []string
	for _, n := range c.nodes {
		lines = append(lines, n.finishLeave())
	}
	tables := c.memberTables()
	lines = append(lines, s.watch.stateChanges(c, tables)...)
	lines = append(lines, s.watch.finishDetections(c, tables)...)
	lines = append(lines, s.watch.newAgreement(c, tables))
	lines = append(lines, s.shards.update(c.placement())...)
	for _, line := range lines {
		if line != "" {
			s.log("%s", line)
		}
	}
	s.logLosses()
	if !s.screen.live && time.Since(s.printed) >= progressInterval {
		s.print(s.progress())
	}
	s.screen.draw(c, tables, s.progress())
}

// logLosses says why colors are gone.
func (s *app) logLosses() {
	for _, line := range s.cluster.colors.losses(s.cluster.nodes) {
		s.losses = append(s.losses, line)
		s.log("%s", line)
	}
}

// progress describes how long the program will still run.
func (s *app) progress() string {
	if s.limit == 0 {
		return "running"
	}
	left := max(0, s.limit-time.Since(s.begun))
	return fmt.Sprintf("running, %.0f of %.0f s left", left.Seconds(), s.limit.Seconds())
}

// runScript runs the next step of the script if it is due.
func (s *app) runScript() {
	if len(s.script) == 0 || !s.script[0].due(time.Since(s.begun), s.watch.hasAgreedFor(agreedPause)) {
		return
	}
	next := s.script[0]
	s.script = s.script[1:]
	if err := s.execute(next.command); err != nil {
		s.log("script: %v", err)
	}
}

// runTyped runs a command from standard input. If a command is pending, the
// line may be the number of its node.
func (s *app) runTyped(line string) {
	if s.pending != "" && strings.TrimSpace(line) != "" {
		if whole := s.pending + " " + line; valid(whole) { // otherwise line is a new command
			line = whole
		}
	}
	s.pending = ""
	cmd, err := parseCommand(line)
	switch {
	case strings.TrimSpace(line) == "": // an empty line does nothing
		err = nil
	case err == nil && cmd.incomplete():
		err = s.askForNode(cmd.verb)
	case err == nil:
		err = s.execute(cmd)
	}
	s.screen.prompt(s.pending)
	if err != nil {
		s.log("%v", err)
	}
}

// valid reports whether a line is a valid command.
func valid(line string) bool {
	_, err := parseCommand(line)
	return err == nil
}

// askForNode asks the user for the node of a command. The next line that the
// user types may be the number of the node.
func (s *app) askForNode(verb string) error {
	numbers := s.cluster.candidates(verb)
	if len(numbers) == 0 {
		return fmt.Errorf("there is no node to %s", verb)
	}
	s.pending = verb
	s.log("%s which node? Type %s", verb, strings.Join(numbers, " or "))
	return nil
}

// help shows all commands.
func (s *app) help() {
	for _, v := range verbs {
		s.log("%-14s %s", v.name+" "+v.args, v.help)
	}
}

// execute executes a command.
func (s *app) execute(cmd command) error {
	switch cmd.verb {
	case "quit":
		s.done = true
		return nil
	case "help":
		s.help()
		return nil
	case "status":
		for _, line := range s.cluster.describe(s.watch.tables) {
			s.log("%s", line)
		}
		return nil
	}
	event, err := s.cluster.run(cmd)
	if event != "" {
		s.log("%s", event)
		s.losses = nil
		s.logLosses() // before a restart hides that a color has ended with its process
	}
	if event != "" && cmd.verb != "write" {
		s.watch.endAgreement() // the nodes have not seen this event yet
	}
	if err == nil && (cmd.verb == "partition" || cmd.verb == "unplug" || cmd.verb == "heal") { // even if the nodes did not agree before
		s.watch.disagreeSince = time.Now()
	}
	return err
}

// log prints an event, and adds it to the events of the web page.
func (s *app) log(format string, args ...any) {
	e := event{time.Since(s.begun).Seconds(), fmt.Sprintf(format, args...)}
	s.events = append(s.events, e)
	s.events = s.events[max(0, len(s.events)-maxEvents):]
	s.print(e.Text)
}

// print prints a line with the time since the start.
func (s *app) print(text string) {
	s.printed = time.Now()
	s.screen.add(fmt.Sprintf("%7.3fs  %s", time.Since(s.begun).Seconds(), text))
}

// result returns an error if some nodes have not seen a change, or if steps of
// the script are left. If the user has interrupted the program, it returns nil.
func (s *app) result(ctx context.Context) error {
	if ctx.Err() == context.Canceled { // a signal, not the end of the time limit
		return nil
	}
	errs := s.watch.unseenEvents(&s.cluster)
	for _, step := range s.script {
		errs = append(errs, fmt.Errorf("the script did not reach %q", step.text))
	}
	if len(errs) == 0 {
		fmt.Println("done: all running nodes have seen every change")
	}
	return errors.Join(errs...)
}

// readLines sends the lines of standard input to a channel.
func readLines(lines chan<- string) {
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		lines <- in.Text()
	}
}

func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
