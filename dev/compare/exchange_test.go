package compare

import (
	"fmt"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// testState checks that joins and periodic push/pulls transfer the application
// state between nodes of both libraries. MergeRemoteState must receive
// join=true for joins and join=false for periodic push/pulls.
func (x *trial) testState() {
	x.t.Helper()
	joins := [][2]string{{ours1, ref1}, {ref2, ours1}, {ours2, ref2}} // the joins by startAll
	x.eventually("state transferred by joins", func() string {
		for _, j := range joins {
			for i, receiver := range j {
				sender := j[1-i]
				if x.apps[receiver].EventCount("MergeRemoteState %s join=true", sender) == 0 {
					return receiver + " has not received the state of " + sender
				}
			}
		}
		return ""
	})
	for _, name := range fourNodes {
		x.apps[name].Put("item of " + name)
	}
	x.eventually("state transferred by periodic push/pulls", func() string {
		for _, name := range fourNodes {
			for _, peer := range fourNodes {
				if x.apps[name].Missing([]string{"item of " + peer}) != "" {
					return name + " is missing the item of " + peer
				}
			}
			pushPulls := 0
			for _, peer := range fourNodes {
				if x.libraries[peer] != x.libraries[name] {
					pushPulls += x.apps[name].EventCount("MergeRemoteState %s join=false", peer)
				}
			}
			if pushPulls == 0 {
				return name + " has had no periodic push/pull with the other library"
			}
		}
		return ""
	})
}

// testMetadata sets long metadata at each node and waits until NotifyUpdate was
// called at all others.
func (x *trial) testMetadata() {
	x.t.Helper()
	size := 512 // the maximum size of metadata
	if x.combination.packetSize == 512 {
		size = 350 // an alive message contains the metadata and must fit into a packet
	}
	for _, name := range fourNodes {
		x.metas[name] = pad("new meta of "+name+" ", size)
		x.apps[name].SetMeta(x.metas[name])
		if err := x.running[name].Update(timeout); err != nil {
			x.t.Errorf("update of %s: %v", name, err)
		}
	}
	x.waitAgreementAfter("updates of metadata")
	x.eventually("update events at all nodes", func() string {
		for _, receiver := range fourNodes {
			for _, name := range fourNodes {
				if receiver != name && x.apps[receiver].EventCount("NotifyUpdate %s", name) == 0 {
					return receiver + " has received no update event for " + name
				}
			}
		}
		return ""
	})
}

// testPings makes each node ping all others, and checks that it receives the
// payloads of their acks.
func (x *trial) testPings() {
	x.t.Helper()
	for _, from := range x.alive() {
		for _, to := range x.alive() {
			if from == to {
				continue
			}
			x.eventually("ping", func() string {
				if _, err := x.running[from].Ping(to, udp(x.running[to])); err != nil {
					return fmt.Sprintf("%s cannot ping %s: %v", from, to, err)
				}
				return ""
			})
		}
	}
	x.eventually("payloads of acks", func() string {
		for _, from := range x.alive() {
			for _, to := range x.alive() {
				if from != to && x.apps[from].Payload(to) != "ack of "+to {
					return from + " has not received the payload of " + to
				}
			}
		}
		return ""
	})
}

// testMessages sends messages of different sizes between nodes of both
// libraries, with each method of Memberlist that sends messages.
func (x *trial) testMessages() {
	x.t.Helper()
	for _, direction := range [][2]string{{ours1, ref1}, {ref1, ours1}, {ours2, ref2}, {ref2, ours2}} {
		sender, receiver := direction[0], direction[1]
		for i, method := range harness.PacketMethods {
			if method == harness.SendTo && x.combination.namesRequired {
				if err := x.running[sender].Send(method, receiver, []byte("x")); err == nil {
					x.t.Errorf("%s sent a message to an address without a name", sender)
				}
				continue
			}
			text := fmt.Sprintf("%s by %s ", direction, method)
			for _, msg := range [][]byte{{}, {byte('a' + i)}, []byte(pad(text, 1024))} {
				x.testPacket(method, direction, msg)
			}
		}
		for i, method := range harness.StreamMethods {
			text := fmt.Sprintf("%s by %s ", direction, method)
			for _, msg := range [][]byte{{byte('p' + i)}, []byte(pad(text, 1024)), []byte(pad(text, 1<<20))} {
				x.testStream(method, direction, msg)
			}
		}
	}
}

// testPacket sends a message as a datagram every 500 ms until it arrives.
// direction contains the names of the sender and the receiver.
func (x *trial) testPacket(method harness.Method, direction [2]string, msg []byte) {
	x.t.Helper()
	sender, receiver := direction[0], direction[1]
	before, polls := x.apps[receiver].TimesReceived(msg), 0
	x.eventually(fmt.Sprintf("%s of %d bytes, %s", method, len(msg), direction), func() string {
		if polls++; polls%50 == 1 { // eventually polls every 10 ms
			if err := x.running[sender].Send(method, receiver, msg); err != nil {
				return err.Error()
			}
		}
		if x.apps[receiver].TimesReceived(msg) == before {
			return "not received"
		}
		return ""
	})
}

// testStream sends a message over a stream. It must arrive exactly once.
// direction contains the names of the sender and the receiver.
func (x *trial) testStream(method harness.Method, direction [2]string, msg []byte) {
	x.t.Helper()
	sender, receiver := direction[0], direction[1]
	before := x.apps[receiver].TimesReceived(msg)
	if err := x.running[sender].Send(method, receiver, msg); err != nil {
		x.t.Errorf("%s of %d bytes, %s: %v", method, len(msg), direction, err)
		return
	}
	x.eventually(fmt.Sprintf("%s of %d bytes, %s", method, len(msg), direction), func() string {
		if got := x.apps[receiver].TimesReceived(msg) - before; got != 1 {
			return fmt.Sprintf("received %d times", got)
		}
		return ""
	})
}

// testBroadcasts sends broadcasts from each node and waits until all others
// have received them.
func (x *trial) testBroadcasts() {
	x.t.Helper()
	const perNode = 20
	text := func(name string, i int) []byte { return fmt.Appendf(nil, "broadcast %d of %s", i, name) }
	for i := range perNode {
		for _, name := range fourNodes {
			x.running[name].Broadcast(text(name, i))
		}
	}
	polls := 0
	x.eventually("broadcasts received by all nodes", func() string {
		if polls++; polls%300 == 0 { // repeat every 3 s, because a broadcast can miss a node
			for _, name := range fourNodes {
				for i := range perNode {
					x.running[name].Broadcast(text(name, i))
				}
			}
		}
		for _, receiver := range fourNodes {
			for _, name := range fourNodes {
				for i := range perNode {
					if receiver != name && x.apps[receiver].TimesReceived(text(name, i)) == 0 {
						return fmt.Sprintf("%s is missing broadcast %d of %s", receiver, i, name)
					}
				}
			}
		}
		return ""
	})
}
