package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// command is a parsed command, with the numbers of the nodes that it applies
// to.
type command struct {
	verb  string
	nodes []int
	color string // of the verb write
}

// verb describes a kind of command.
type verb struct {
	name string
	args string // example arguments in the help text
	help string

	// maxNodes is the maximum number of nodes in the command. If it is not 0,
	// the command needs at least one node.
	maxNodes int
}

// anyNumber is the value of verb.maxNodes for commands without a limit.
const anyNumber = 1000

// verbs contains all commands.
var verbs = []verb{
	{"kill", "2", "end the process of node2 without notice; the others mark it dead at once", 1},
	{"unplug", "2", "pull the cable of node2; its host is silent, so it is dead after the HostTimeout of 1 s", 1},
	{"pause", "2", "stall the process of node2; its host answers, so it is suspected first, then dead", 1},
	{"continue", "2", "resume node2 after pause; it refutes its death", 1},
	{"leave", "2", "node2 hands its shards over and leaves; the others mark it left immediately", 1},
	{"restart", "2", "start node2 again after kill or leave, at its old address", 1},
	{"partition", "1 2", "disconnect node1 and node2 from the others; each side marks the other dead", anyNumber},
	{"heal", "", "end the partition, and plug all cables in; the nodes reconnect", 0},
	{"write", "2 blue", "change the shared color on node2: blue, green, yellow or violet", 1},
	{"add", "", "start one more node", 0},
	{"status", "", "show how the nodes see each other; list and members do the same", 0},
	{"help", "", "show this list", 0},
	{"quit", "", "end the program", 0},
}

// names returns the names of all commands.
func names() string {
	var all []string
	for _, v := range verbs {
		all = append(all, v.name)
	}
	return strings.Join(all, ", ")
}

// otherNames maps further names of commands to those in verbs.
var otherNames = map[string]string{
	"list": "status", "ls": "status", "members": "status", "nodes": "status", "start": "restart", "stop": "leave", "exit": "quit", "resume": "continue",
	"stall": "pause", "pull": "unplug", "plug": "heal",
}

// findVerb returns the verb whose name is text, in any case. text may also be
// another name, or the beginning of a name, if no other name begins with it.
func findVerb(text string) (verb, error) {
	text = strings.ToLower(text)
	text = cmp.Or(otherNames[text], text)
	var found []verb
	for _, v := range verbs {
		if v.name == text {
			return v, nil
		}
		if strings.HasPrefix(v.name, text) {
			found = append(found, v)
		}
	}
	switch len(found) {
	case 0:
		return verb{}, fmt.Errorf("%q: commands are %s", text, names())
	case 1:
		return found[0], nil
	default:
		return verb{}, fmt.Errorf("%q is short for both %s and %s", text, found[0].name, found[1].name)
	}
}

// parseCommand parses a command such as "kill 2" or "k 2". It returns no error
// if the node is missing: see incomplete.
func parseCommand(text string) (command, error) {
	words := strings.Fields(text)
	if len(words) == 0 {
		return command{}, fmt.Errorf("want a command: %s", names())
	}
	v, err := findVerb(words[0])
	if err != nil {
		return command{}, err
	}
	c := command{verb: v.name}
	if v.name == "write" {
		c.color = strings.ToLower(words[len(words)-1])
		if len(words) != 3 || !slices.Contains(palette, c.color) {
			return command{}, fmt.Errorf("write takes a node and one of %s", strings.Join(palette, ", "))
		}
		words = words[:2]
	}
	for _, word := range words[1:] {
		number, err := strconv.Atoi(strings.TrimPrefix(strings.ToLower(word), "node"))
		if err != nil || number < 1 {
			return command{}, fmt.Errorf("%s: %q is not the number of a node", v.name, word)
		}
		c.nodes = append(c.nodes, number)
	}
	if len(c.nodes) > v.maxNodes {
		return command{}, fmt.Errorf("%s takes %d nodes, not %d", v.name, v.maxNodes, len(c.nodes))
	}
	return c, nil
}

// incomplete reports whether the command needs a node, but has none.
func (c command) incomplete() bool {
	v, err := findVerb(c.verb)
	return err == nil && v.maxNodes > 0 && len(c.nodes) == 0
}

// step is a command with the time at which it is executed.
type step struct {
	text    string
	at      time.Duration // since the start
	command command

	// whenAgreed means that the step is executed when all nodes agree. The
	// field at is then not used.
	whenAgreed bool
}

// due reports whether the step must be executed now.
func (s step) due(elapsed time.Duration, nodesAgree bool) bool {
	if s.whenAgreed {
		return nodesAgree
	}
	return elapsed >= s.at
}

// parseScript parses steps such as "5s kill 2; agreed restart 2".
func parseScript(text string) (steps []step, err error) {
	for part := range strings.SplitSeq(text, ";") {
		part = strings.TrimSpace(part)
		if part == "" {
			continue
		}
		when, what, _ := strings.Cut(part, " ")
		s := step{text: part, whenAgreed: when == "agreed"}
		if !s.whenAgreed {
			s.at, err = time.ParseDuration(when)
			if err != nil {
				return nil, fmt.Errorf("script: %q: want a time or \"agreed\" before the command", part)
			}
		}
		s.command, err = parseCommand(what)
		if err != nil {
			return nil, fmt.Errorf("script: %w", err)
		}
		if s.command.incomplete() {
			return nil, fmt.Errorf("script: %q: which node?", part)
		}
		steps = append(steps, s)
	}
	return steps, nil
}
