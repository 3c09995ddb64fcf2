package main

import (
	"fmt"
	"io"
	"strings"
)

// screen shows the cluster. In a terminal it draws a table, and the latest
// events below it. If the output is not a terminal, it only prints the events.
type screen struct {
	out    io.Writer
	live   bool     // out is a terminal
	events []string // the latest ones
}

// maxShown is the maximum number of events below the table. They leave room for
// the table in a usual terminal.
const maxShown = 15

// legend explains the last column of the table.
const legend = "A shard is a piece of work that should run on exactly one node."

// colors are the ANSI color codes of the states.
var colors = map[string]int{"alive": 32, "suspect": 33, "dead": 31, "left": 36}

func newScreen(out io.Writer, live bool) *screen { return &screen{out: out, live: live} }

// open switches to the alternate screen of the terminal, without line wrapping.
func (s *screen) open() {
	if s.live {
		fmt.Fprint(s.out, "\x1b[?1049h\x1b[?7l\x1b[2J")
		s.prompt("")
	}
}

// close switches back to the normal screen of the terminal, and prints the
// latest events there.
func (s *screen) close() {
	if s.live {
		fmt.Fprint(s.out, "\x1b[?7h\x1b[?1049l", strings.Join(s.events, "\n"), "\n")
	}
}

// prompt clears the first line of the screen, where the user types commands. If
// the user has typed a command without its node, pending is this command. It is
// shown before the cursor.
func (s *screen) prompt(pending string) {
	if s.live {
		fmt.Fprintf(s.out, "\x1b[1;1H%s> \x1b[K", pending)
	}
}

// add prints an event. In a terminal, the next call of draw shows it instead.
func (s *screen) add(line string) {
	if !s.live {
		fmt.Fprintln(s.out, line)
		return
	}
	s.events = append(s.events, line)
	s.events = s.events[max(0, len(s.events)-maxShown):]
}

// draw draws the table and the events. It does not move the cursor.
func (s *screen) draw(c *cluster, tables memberTables, progress string) {
	if !s.live {
		return
	}
	lines := []string{progress + "; each row shows what that node sees; type help or a command", ""}
	lines = append(lines, table(c, tables)...)
	lines = append(lines, legend, "")
	lines = append(lines, s.events...)
	var b strings.Builder
	b.WriteString("\x1b7") // saves the position of the cursor
	for i, line := range lines {
		fmt.Fprintf(&b, "\x1b[%d;1H%s\x1b[K", i+2, line) // from the second line: commands are typed in the first
	}
	b.WriteString("\x1b[J\x1b8") // clears the rest of the screen and restores the position
	io.WriteString(s.out, b.String())
}

// table returns the lines of the table: a heading, and a row for each node. A
// row has the address of the node, the latest round-trip time to it, the state in
// which it sees each node, and its shards.
func table(c *cluster, tables memberTables) []string {
	var head strings.Builder
	fmt.Fprintf(&head, "%-7s%-16s%-9s%-8s", "", "address", "", "rtt")
	for _, n := range c.nodes {
		fmt.Fprintf(&head, "%-8s", n.name)
	}
	rows := []string{head.String() + "shards"}
	for _, observer := range c.nodes {
		rtt := "-"
		if d := c.net.rtt(observer.name); observer.status == running && d > 0 {
			rtt = fmt.Sprintf("%.2fms", d.Seconds()*1000)
		}
		var row strings.Builder
		fmt.Fprintf(&row, "%-7s%-16s%-9s%-8s", observer.name, observer.address(), observer.condition(), rtt)
		for _, subject := range c.nodes {
			row.WriteString(cell(tables[observer] != nil, tables.state(observer, subject)))
		}
		rows = append(rows, row.String()+strings.Trim(fmt.Sprint(observer.shards()), "[]"))
	}
	return rows
}

// cell returns a cell of the table. state is the state in which the node of
// this row, the observer, sees the node of this column. It is "" if the
// observer does not know that node.
func cell(observerRuns bool, state string) string {
	switch {
	case !observerRuns:
		return strings.Repeat(" ", 8)
	case state == "":
		return fmt.Sprintf("%-8s", "-")
	default:
		return fmt.Sprintf("\x1b[%dm%-8s\x1b[0m", colors[state], state)
	}
}
