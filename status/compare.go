package status

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/util/task"
)

const (
	// maxAsked is the maximum number of members that are asked for their list.
	// If there are more, a random selection is asked. Each sends its whole
	// list, and a sample of this size shows any large group that disagrees.
	maxAsked = 100
	// askedAtOnce is the maximum number that are asked at the same time. It
	// bounds the connections, and the lists that are decoded at once.
	askedAtOnce = 20
	// askTimeout is how long a member may take to answer. So all of them together
	// take 5 s at most.
	askTimeout = time.Second
)

// comparison shows whether the members agree who is a member.
type comparison struct {
	Groups []view   `json:"groups"`           // the largest one first
	Silent []string `json:"silent,omitempty"` // members that did not answer
}

// view is a list of members that several members have in common.
type view struct {
	Members []string `json:"members"`           // those that have this list
	Alive   int      `json:"alive"`             // the length of the list, including suspected members
	Missing []string `json:"missing,omitempty"` // members in other lists only
	Extra   []string `json:"extra,omitempty"`   // members that are missing in the largest group
}

// compare asks the members which members they see, and compares the answers.
func compare(ctx context.Context, list *memberlist.Memberlist) comparison {
	self, asked := list.LocalNode().Name, list.Members()
	rand.Shuffle(len(asked), func(i, j int) { asked[i], asked[j] = asked[j], asked[i] })
	var mu sync.Mutex // guards lists
	lists := map[string][]string{self: aliveNames(list.Members())}
	asked = slices.DeleteFunc(asked, func(n *memberlist.Node) bool { return n.Name == self })
	asked = asked[:min(len(asked), maxAsked)]
	task.ForEach(asked, askedAtOnce, func(_ int, n *memberlist.Node) {
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		nodes, err := list.MembersOf(ctx, n)
		if err != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		lists[n.Name] = aliveNames(nodes)
	})
	result := comparison{Groups: group(lists)}
	for _, n := range asked {
		if lists[n.Name] == nil {
			result.Silent = append(result.Silent, n.Name)
		}
	}
	slices.Sort(result.Silent)
	return result
}

// aliveNames returns the sorted names of the members that are alive or suspect.
func aliveNames(nodes []*memberlist.Node) []string {
	names := make([]string, 0, len(nodes))
	for _, n := range nodes {
		if n.State <= memberlist.StateSuspect {
			names = append(names, n.Name)
		}
	}
	slices.Sort(names)
	return names
}

// group groups members by their lists. lists contains the list of each member.
func group(lists map[string][]string) []view {
	byList, all := make(map[string]*view), make(map[string]bool)
	for _, name := range slices.Sorted(maps.Keys(lists)) {
		key := strings.Join(lists[name], "\x00")
		if byList[key] == nil {
			byList[key] = &view{Alive: len(lists[name])}
		}
		byList[key].Members = append(byList[key].Members, name)
		for _, seen := range lists[name] {
			all[seen] = true
		}
	}
	groups := make([]view, 0, len(byList))
	for _, v := range byList {
		groups = append(groups, *v)
	}
	slices.SortFunc(groups, func(a, b view) int {
		return cmp.Or(cmp.Compare(len(b.Members), len(a.Members)), cmp.Compare(b.Alive, a.Alive), cmp.Compare(a.Members[0], b.Members[0]))
	})
	for i := range groups {
		own, largest := lists[groups[i].Members[0]], lists[groups[0].Members[0]]
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if _, sees := slices.BinarySearch(own, name); !sees {
				groups[i].Missing = append(groups[i].Missing, name)
			} else if _, common := slices.BinarySearch(largest, name); !common {
				groups[i].Extra = append(groups[i].Extra, name)
			}
		}
	}
	return groups
}
