package compare

import (
	"fmt"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// startGuest starts an additional node with the settings of the combination.
// The caller must stop it with stopGuest.
func (x *trial) startGuest(library harness.Kind, name string, app *harness.App) (harness.Node, error) {
	s := x.settingsOf(name)
	s.App, s.Key = app, x.settings[ref1].Key // the current key of the cluster
	return start(library, s)
}

// stopGuest stops a node that startGuest has started.
func (x *trial) stopGuest(n harness.Node) {
	x.t.Helper()
	if err := n.Shutdown(); err != nil {
		x.t.Errorf("shutdown of %s: %v", n.Name(), err)
	}
}

// testRejections tests AliveDelegate and MergeDelegate, which can reject nodes.
// Each subtest starts a guest node with one library. All but the first let it
// join host, a node of the other library.
func (x *trial) testRejections() {
	x.t.Helper()
	for library, host := range map[harness.Kind]string{harness.Ours: ref1, harness.Reference: ours1} {
		x.testAliveDelegateRejectsSelf(library)
		x.testMergeDelegateRejectsCluster(library, host)
		x.testMergeDelegateRejectsGuest(library, host)
		x.testAliveDelegateRejectsGuest(library, host)
	}
	x.waitAgreementAfter("rejected nodes")
}

// testAliveDelegateRejectsSelf starts a node whose AliveDelegate rejects the
// node itself. It must start anyway, but with an empty member list.
func (x *trial) testAliveDelegateRejectsSelf(library harness.Kind) {
	x.t.Helper()
	app := harness.NewApp("self-vetoed", "")
	app.RejectsAlive = true
	n, err := x.startGuest(library, app.Name, app)
	if err != nil {
		x.t.Errorf("%s: a node rejected by its own AliveDelegate did not start: %v", library, err)
		return
	}
	defer x.stopGuest(n)
	if app.EventCount("NotifyAlive self-vetoed") == 0 || n.NumMembers() != 0 {
		x.t.Errorf("%s: the AliveDelegate was not called for the own node, which has %d members", library, n.NumMembers())
	}
}

// testMergeDelegateRejectsCluster starts a guest whose own MergeDelegate
// rejects the members of the cluster. The join must fail.
func (x *trial) testMergeDelegateRejectsCluster(library harness.Kind, host string) {
	x.t.Helper()
	// The prefix makes the AliveDelegates of the other nodes reject the
	// guest. Otherwise they could add it as a member, although its join
	// fails.
	app := harness.NewApp(harness.RejectAlivePrefix+"joining-"+string(library), "")
	app.RejectsMerges = true
	n, err := x.startGuest(library, app.Name, app)
	if err != nil {
		x.t.Fatal(err)
	}
	defer x.stopGuest(n)
	if joined, err := n.Join(x.target(host)); err == nil || n.NumMembers() != 1 {
		x.t.Errorf("%s joined %s although its MergeDelegate rejected that: %d, %v, %d members", n.Name(), host, joined, err, n.NumMembers())
	}
	if app.EventCount("NotifyMerge %s", host) == 0 {
		x.t.Errorf("the MergeDelegate of %s was not called for %s", n.Name(), host)
	}
}

// testMergeDelegateRejectsGuest starts a guest that the MergeDelegate of host
// rejects. If host runs our library, the join must fail. hashicorp/memberlist
// calls the delegate only after it has sent its reply, so the guest cannot
// notice the rejection, and Join returns no error.
func (x *trial) testMergeDelegateRejectsGuest(library harness.Kind, host string) {
	x.t.Helper()
	app := harness.NewApp(harness.RejectMergePrefix+string(library), "")
	n, err := x.startGuest(library, app.Name, app)
	if err != nil {
		x.t.Fatal(err)
	}
	defer x.stopGuest(n)
	joined, err := n.Join(x.target(host))
	if x.libraries[host] == harness.Ours && (err == nil || n.NumMembers() != 1) {
		x.t.Errorf("%s rejected %s, but the join succeeded: %d, %v, %d members", host, n.Name(), joined, err, n.NumMembers())
	}
	x.eventually("call of the MergeDelegate", func() string {
		if x.apps[host].EventCount("NotifyMerge %s", app.Name) == 0 {
			return host + " has not checked " + app.Name
		}
		return ""
	})
}

// testAliveDelegateRejectsGuest starts a guest that the AliveDelegates of all
// other nodes reject. Join must succeed, but no other node may add the guest to
// its member list.
func (x *trial) testAliveDelegateRejectsGuest(library harness.Kind, host string) {
	x.t.Helper()
	app := harness.NewApp(harness.RejectAlivePrefix+"rejected-"+string(library), "")
	n, err := x.startGuest(library, app.Name, app)
	if err != nil {
		x.t.Fatal(err)
	}
	defer x.stopGuest(n)
	if _, err := n.Join(x.target(host)); err != nil {
		x.t.Errorf("%s cannot join %s: %v", app.Name, host, err)
	}
	x.eventually("call of the AliveDelegate", func() string {
		if x.apps[host].EventCount("NotifyAlive %s", app.Name) == 0 {
			return host + " has not checked " + app.Name
		}
		return ""
	})
	for _, name := range fourNodes {
		if n := x.apps[name].EventCount("NotifyJoin %s %v", app.Name, harness.Alive); n > 0 {
			x.t.Errorf("%s accepted %s", name, app.Name)
		}
	}
}

// testConflicts starts a guest with the name of a running node. NotifyConflict
// must be called at the node that the guest joins.
func (x *trial) testConflicts() {
	x.t.Helper()
	for taken, host := range map[string]string{ours1: ref1, ref1: ours1} {
		n, err := x.startGuest(otherLibrary(x.libraries[taken]), taken, harness.NewApp(taken, "an impostor"))
		if err != nil {
			x.t.Fatal(err)
		}
		if _, err := n.Join(x.target(host)); err != nil {
			x.t.Errorf("second node %s cannot join %s: %v", taken, host, err)
		}
		x.eventually("conflict event", func() string {
			if x.apps[host].EventCount("NotifyConflict %s %v", taken, true) == 0 { // true: the addresses differ
				return fmt.Sprintf("%s has received no conflict event for %s", host, taken)
			}
			return ""
		})
		x.stopGuest(n)
	}
	x.waitAgreementAfter("conflicts")
}

// testIndirectPings cuts the links from one node to two others. Direct pings
// and stream pings to these then fail. Indirect pings through the fourth node
// must succeed.
func (x *trial) testIndirectPings(from string, to ...string) {
	x.t.Helper()
	var cut []string
	for _, name := range to {
		cut = append(cut, x.running[name].Addr())
	}
	x.links[from].CutPackets(cut...)
	x.links[from].CutStreams(cut...)
	var directions [][2]string
	for _, name := range to {
		directions = append(directions, [2]string{from, name})
	}
	x.waitFallbackPings("indirect pings from "+from, directions)
	x.links[from].Mend()
}

// testStreamPings drops all datagrams that a node sends: its pings, and its
// acks to the pings of others. Then only stream pings can succeed.
func (x *trial) testStreamPings(from string) {
	x.t.Helper()
	x.links[from].CutPackets()
	var directions [][2]string
	for _, name := range fourNodes {
		if name != from {
			directions = append(directions, [2]string{from, name}, [2]string{name, from})
		}
	}
	x.waitFallbackPings("stream pings from "+from, directions)
	x.links[from].Mend()
	x.waitAgreementAfter("stream pings from " + from)
}

// waitFallbackPings waits until indirect or stream pings have replaced failed
// direct pings. In each of the given directions, from one node to another, two
// direct pings must fail. Then all nodes must have the health score 0. It would
// be higher if whole probes had failed, or if nodes had to refute suspicions.
func (x *trial) waitFallbackPings(what string, directions [][2]string) {
	x.t.Helper()
	before := make(map[[2]string]int)
	for _, d := range directions {
		before[d] = x.apps[d[0]].FailedPings(d[1])
	}
	x.eventually(what, func() string {
		for _, d := range directions {
			from, to := d[0], d[1]
			if !x.combination.streamPings && x.settings[from].Links == nil {
				continue // with DisableTcpPings, the library does not report failed direct pings
			}
			if n := x.apps[from].FailedPings(to) - before[d]; n < 2 {
				return fmt.Sprintf("the direct ping from %s to %s has failed only %d times", from, to, n)
			}
		}
		return x.healthScoreAbove(0)
	})
}

// healthScoreAbove returns a text about a node whose health score is higher
// than limit, or an empty string if there is none.
func (x *trial) healthScoreAbove(limit int) string {
	for _, name := range x.alive() {
		if h := x.running[name].Health(); h > limit {
			return fmt.Sprintf("%s has health score %d", name, h)
		}
	}
	return ""
}

// testLeaveAndReturn makes a node leave, starts it again, and makes it join
// host.
func (x *trial) testLeaveAndReturn(name, host string) {
	x.t.Helper()
	x.leave(name)
	x.waitAgreementAfter(name + " left")
	x.startNode(name)
	x.join(name, host)
	x.waitAgreementAfter(name + " returned")
}

// testCrashAndReturn stops a node without calling Leave. When the other nodes
// have detected the failure, it starts the node again, and makes it join host.
//
// Until the failure is detected, the health scores of the other nodes must stay
// low. A failed probe raises the score only if a member that was asked for an
// indirect ping does not send a nack. Nodes of both libraries send nacks. On a
// busy machine, these can arrive too late. So there are three attempts.
func (x *trial) testCrashAndReturn(name, host string) {
	x.t.Helper()
	x.keepAddress(name)
	tooHigh := ""
	for range 3 {
		if tooHigh = x.crashAndReturn(name, host); tooHigh == "" {
			return
		}
	}
	x.t.Errorf("during the detection of %s %s: nacks are missing", name, tooHigh)
}

// crashAndReturn is one attempt of testCrashAndReturn. It returns a text about
// a node whose health score was too high, or an empty string if there was none.
func (x *trial) crashAndReturn(name, host string) (tooHigh string) {
	x.t.Helper()
	x.eventually("health", func() string { return x.healthScoreAbove(0) })
	x.waitLeaveEvents(name, harness.Dead, func() {
		x.stopNode(name)
		for began := time.Now(); tooHigh == "" && len(x.running[host].Members()) == 4 && time.Since(began) < timeout; {
			tooHigh = x.healthScoreAbove(1)
			pause()
		}
	})
	x.waitAgreementAfter(name + " crashed")
	x.startNode(name)
	x.join(name, host)
	x.waitAgreementAfter(name + " returned")
	return tooHigh
}
