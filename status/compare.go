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
	// Agree means that all members have answered with the same list, and that none
	// has failed. A failed member may be on the other side of a partition.
	Agree bool `json:"agree"`

	Groups  []view   `json:"groups"`            // the largest one first
	Silent  []string `json:"silent,omitempty"`  // members that did not answer
	Failed  []string `json:"failed,omitempty"`  // members that no list has as alive; they were not asked
	Skipped int      `json:"skipped,omitempty"` // the number of members beyond maxAsked
}

// view is a list of members that several members have in common.
type view struct {
	Members []string `json:"members"`           // those that have this list
	Alive   int      `json:"alive"`             // the length of the list, including suspected members
	Missing []string `json:"missing,omitempty"` // members in other lists only
	Extra   []string `json:"extra,omitempty"`   // members that are missing in the largest group
}

// table has the names of the members that one member knows.
type table struct {
	alive []string // or suspect; sorted
	dead  []string
}

func tableOf(nodes []*memberlist.Node) (t table) {
	for _, n := range nodes {
		switch n.State {
		case memberlist.StateAlive, memberlist.StateSuspect:
			t.alive = append(t.alive, n.Name)
		case memberlist.StateDead:
			t.dead = append(t.dead, n.Name)
		}
	}
	slices.Sort(t.alive)
	return t
}

// compare asks the members which members they see, and compares the answers.
func compare(ctx context.Context, list *memberlist.Memberlist) comparison {
	var own, others []*memberlist.Node
	self := list.LocalNode().Name
	for _, row := range list.MemberTable() {
		own = append(own, row.Node)
		if row.Node.Name != self && row.Node.State <= memberlist.StateSuspect {
			others = append(others, row.Node)
		}
	}
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	asked := others[:min(len(others), maxAsked)]
	tables, silent := ask(ctx, list, asked)
	tables[self] = tableOf(own)
	c := comparison{Groups: group(tables), Silent: silent, Failed: failed(tables), Skipped: len(others) - len(asked)}
	c.Agree = len(c.Groups) == 1 && slices.Equal(c.Groups[0].Members, tables[self].alive) && len(c.Failed) == 0
	return c
}

// ask returns the tables of the members that answer, and the sorted names of the rest.
func ask(ctx context.Context, list *memberlist.Memberlist, members []*memberlist.Node) (tables map[string]table, silent []string) {
	var mu sync.Mutex // guards the results
	tables = make(map[string]table)
	task.ForEach(members, askedAtOnce, func(_ int, n *memberlist.Node) {
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		nodes, err := list.MembersOf(ctx, n)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			silent = append(silent, n.Name)
		} else {
			tables[n.Name] = tableOf(nodes)
		}
	})
	slices.Sort(silent)
	return tables, silent
}

// failed returns the sorted names of the members that are dead in some table, and alive
// in none. All tables count, because this node may have joined after a failure.
func failed(tables map[string]table) []string {
	dead := make(map[string]bool)
	for _, t := range tables {
		for _, name := range t.dead {
			dead[name] = true
		}
	}
	for _, t := range tables {
		for _, name := range t.alive {
			delete(dead, name)
		}
	}
	return slices.Sorted(maps.Keys(dead))
}

// group groups members by the living members in their tables.
func group(tables map[string]table) []view {
	byList, all := make(map[string]*view), make(map[string]bool)
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		key := strings.Join(tables[name].alive, "\x00")
		if byList[key] == nil {
			byList[key] = &view{Alive: len(tables[name].alive)}
		}
		byList[key].Members = append(byList[key].Members, name)
		for _, seen := range tables[name].alive {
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
		own, largest := tables[groups[i].Members[0]].alive, tables[groups[0].Members[0]].alive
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
