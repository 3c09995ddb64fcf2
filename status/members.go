package status

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/util/text"
)

// member is a row of the table of members. Durations are in microseconds.
type member struct {
	Name     string    `json:"name"`
	Addr     string    `json:"addr"`
	State    string    `json:"state"`
	Since    time.Time `json:"since"`
	RTT      int64     `json:"rtt"`
	Distance int64     `json:"distance,omitempty"`
	Meta     string    `json:"meta"`              // printable
	Raw      []byte    `json:"rawMeta,omitempty"` // the metadata, unless Meta has the same bytes
	Cause    string    `json:"cause,omitempty"`   // of a failure; see memberlist.MemberStatus
	Code     string    `json:"code,omitempty"`    // of the cause
	Self     bool      `json:"self,omitempty"`

	Status cluster.Status `json:"status,omitempty"`
	Check  string         `json:"check,omitempty"` // why the check of an unhealthy member fails
	labels

	node    *memberlist.Node
	mayFail bool // it has failed, or has just returned
}

// labels are what a node forgets about a member when it fails.
type labels struct {
	Tags map[string]string `json:"tags,omitempty"`
	Zone string            `json:"zone,omitempty"`
}

// unstable is how long a member that has become alive may be suspected again
// for the same cause. It is about ten probes in a LAN, so a lasting cause shows
// again within it.
const unstable = 10 * time.Second

// memberTable reads the members of a node. It remembers their labels, so that the
// page can show what failed members have in common.
type memberTable struct {
	list *memberlist.Memberlist

	mu     sync.Mutex
	labels map[string]labels // of the members in the latest result of read
}

// read returns the members, sorted by name.
func (t *memberTable) read() (all []member) {
	t.mu.Lock()
	defer t.mu.Unlock()
	self, node := t.list.LocalNode().Name, cluster.NodeOf(t.list)
	current := make(map[string]labels)
	for _, row := range t.list.MemberTable() {
		m := newMember(&row, node)
		m.Self = m.Name == self
		if m.Status == 0 && m.Tags == nil { // also if it has failed after the table was read
			m.Tags = t.labels[m.Name].Tags
		}
		if row.Node.State > memberlist.StateSuspect {
			m.Zone = cmp.Or(m.Zone, t.labels[m.Name].Zone)
		}
		if m.Zone != "" || m.Tags != nil {
			current[m.Name] = m.labels
		}
		all = append(all, m)
	}
	t.labels = current
	slices.SortFunc(all, func(a, b member) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// newMember converts a row. node is nil without package cluster.
func newMember(row *memberlist.MemberStatus, node *cluster.Node) member {
	n := row.Node
	m := member{
		Name: n.Name, Addr: n.Address(), State: n.State.String(), Since: row.Since, Meta: text.Meta(n.Meta),
		RTT: row.RTT.Microseconds(), Distance: row.Distance.Microseconds(),
		Cause: row.Cause, Code: row.CauseCode, Zone: row.Zone, node: n,
		mayFail: n.State != memberlist.StateLeft && (n.State != memberlist.StateAlive || time.Since(row.Since) < unstable),
	}
	if m.Meta != string(n.Meta) {
		m.Raw = n.Meta
	}
	if node != nil {
		own, _ := node.Member(m.Name)
		m.Status, m.Check = own.Status, own.CheckError
		m.Tags, m.Zone = own.Tags, cmp.Or(m.Zone, own.Zone)
		if own.Status == 0 {
			m.Tags = node.LastTags(m.Name)
		}
	}
	return m
}

// unusualStatus returns the status and the error of the check, or "" for a member
// that is serving or has no status.
func (m *member) unusualStatus() string {
	if m.Status == 0 || m.Status == cluster.Serving {
		return ""
	}
	return strings.TrimSuffix(m.Status.String()+": "+m.Check, ": ")
}
