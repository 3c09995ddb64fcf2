package spread

import (
	"fmt"
	"slices"
	"testing"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

// Each member in turn is slow, and forwards nothing.
func TestBypassReachesEachMemberOnce(t *testing.T) {
	const members, writer = 30, 7
	for _, zones := range []int{1, 3, 8} {
		trees := make(map[string]*Tree)
		for i := range members {
			var others []Receiver
			for j := range members {
				if j != i {
					others = append(others, Receiver{Name: fmt.Sprint(j), Announcement: &format.Announcement{Zone: fmt.Sprint(j % zones)}})
				}
			}
			trees[fmt.Sprint(i)] = NewTree(fmt.Sprint(i), fmt.Sprint(i%zones), others)
		}
		for slow := range trees {
			reached, copies, crossings := make(map[string]bool), 0, 0
			var send func(*Tree, []format.Message)
			send = func(from *Tree, msgs []format.Message) {
				for _, msg := range msgs {
					to := trees[msg.To]
					reached[msg.To] = true
					copies++
					if to.zone != from.zone {
						crossings++
					}
					if msg.To == slow {
						send(from, from.Bypass(&msg, func(name string) bool { return name == slow }))
					} else {
						send(to, to.PassOn(&msg))
					}
				}
			}
			root := trees[fmt.Sprint(writer)]
			send(root, root.Begin(format.Entries{}, nil))
			if len(reached) != members-1 || copies != members-1 || crossings > zones {
				t.Errorf("%d zones, %s is slow: %d copies reach %d members, and %d leave a zone", zones, slow, copies, len(reached), crossings)
			}
		}
	}
}

func TestRangeWithSlowEndsIsNotBypassed(t *testing.T) {
	var others []Receiver
	for _, name := range []string{"b", "c", "d", "e"} {
		others = append(others, Receiver{Name: name, Announcement: new(format.Announcement)})
	}
	tree := NewTree("a", "", others)
	burst := tree.Begin(format.Entries{}, nil)[0]
	if detours := tree.Bypass(&burst, func(name string) bool { return name <= "c" }); detours != nil {
		t.Errorf("the burst is also sent to %s", detours[0].To)
	}
}

func TestRangeWithReceiverHasNoFurtherMember(t *testing.T) {
	var others []Receiver
	for _, name := range []string{"m1", "m10", "m100", "m11", "m2", "m20", "m3"} {
		others = append(others, Receiver{Name: name, Announcement: new(format.Announcement)})
	}
	tree := NewTree("m0", "", others)
	for _, burst := range tree.Begin(format.Entries{}, nil) {
		bypassed := burst
		bypassed.Range.Before = burst.Range.After
		for _, msg := range append(tree.Bypass(&burst, func(string) bool { return false }), burst, bypassed) {
			got := tree.Within(WithReceiver(msg.Range, "", msg.To))
			isReceiver := func(r Receiver) bool { return r.Name == msg.To }
			if len(got) != len(tree.Within(msg.Range))+1 || !slices.ContainsFunc(got, isReceiver) {
				t.Errorf("the range from %q to %q with %s is %v", msg.Range.After, msg.Range.Before, msg.To, got)
			}
		}
	}
}
