package replica

// This file passes on which members are missing with their data directories. A new
// process has not seen them fail, and would take their late maps for new ones. The
// directory does not tell, because it soon forgets which spaces a member had.
//
// So other members report their departures to a process that has started, and with
// each answer to a load that these departures block. In return, a member that has
// been stopped for long forgets the members of its previous process: the cluster may
// have dismissed them and forgotten that.

import (
	"maps"
	"slices"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/peers"
)

// reportRef identifies the entries of a report. No member has this space. An entry
// lives from Departure.At to Departure.CopiedAt. Its key is the name of the member,
// and its value the announcement.
var reportRef = entries.NewRef(MemberMap, "\x00missing")

// reportToNewcomers sends a report to the new processes that have started. About as
// many members do this as greet a new one.
func (m *Member) reportToNewcomers() {
	for _, p := range m.roster.Sharing {
		if p.NeedsReport && !p.Starting {
			p.NeedsReport = false
			if len(m.departures.ByName) > 0 && m.Rand.IntN(len(m.roster.Sharing)) < greeters {
				m.sendReport(p.Name)
			}
		}
	}
}

// reportToLoad sends a report if missing members may have all copies of a map that
// a request asks for. It reports whether it did, because the answer must follow it.
func (m *Member) reportToLoad(request *format.Message) bool {
	isBlocked := func(theirs format.Digest) bool {
		sp := m.resolve(theirs.Space)
		lacksCopy := theirs.Space.Kind == Map && theirs.State != format.Complete && (sp == nil || sp.isBlank())
		return lacksCopy && len(m.absentHolders(theirs.Space.ID, nil)) > 0
	}
	return slices.ContainsFunc(request.Digests, isBlocked) && m.sendReport(request.From)
}

// sendReport reports whether there was anything to send. Without the directory, this
// member does not know which of the recalled members are running.
func (m *Member) sendReport(to string) bool {
	if !m.hasDirectory() {
		return false
	}
	msg := format.Message{Kind: format.Requested, To: to, Stream: true}
	for _, name := range slices.Sorted(maps.Keys(m.departures.ByName)) {
		d := m.departures.ByName[name]
		if d.Stores && d.MayReturn() || m.departures.MayHaveLastCopy(d, m.now) {
			msg.Entries.Add(reportRef, reportEntry(name, d), m.now)
		}
	}
	if msg.Entries.Len() == 0 {
		return false
	}
	m.send(msg)
	return true
}

func reportEntry(name string, d *peers.Departure) *entries.Entry {
	a := d.Announcement
	a.Profile = ""
	return &entries.Entry{Key: name, Value: a.Encode(), Written: d.At, TTL: d.CopiedAt - d.At}
}

// receiveReport takes over a departure, unless this member has seen it itself. A start
// has its own rule for failed members: see silent.go.
func (m *Member) receiveReport(e *entries.Entry) {
	own := m.departures.ByName[e.Key]
	a, ok := format.DecodeAnnouncement(e)
	if !ok || m.phase < running || m.isPresent(e.Key) || own != nil && !(own.IsRecalled() && own.IsAwaited) {
		return
	}
	d := &peers.Departure{Announcement: a, At: e.Written, CopiedAt: e.Written + e.TTL, IsAwaited: true, IsOverdue: true}
	d.Unreachable = !d.IsRecalled() || !d.Stores
	if own == nil || !d.IsRecalled() {
		m.departures.ByName[e.Key] = d
		m.followDirectory(e.Key)
	} else if d.HasMany || d.Spaces != own.Spaces { // it is not known whose records are the later ones
		own.Spaces, own.HasMany = "", true
	}
	m.missing.recheckSoon(m.now)
}

// forgetRecalled forgets the members of the previous process if another member's
// cluster has kept running since.
func (m *Member) forgetRecalled(theirs format.Age) {
	if own := m.absence.age(m.now); isRelated(own, theirs) && theirs.Contact-own.Contact > ageTolerance {
		maps.DeleteFunc(m.departures.ByName, func(_ string, d *peers.Departure) bool { return d.IsRecalled() })
		m.former.isSuperseded = true
	}
}

// dismissFormerName tells the others not to wait for the member whose data directory
// this one has. If a member of that name keeps running, the directory is a copy.
func (m *Member) dismissFormerName() {
	switch {
	case m.formerName == "" || m.phase < running:
	case !m.isPresent(m.formerName):
		m.declareFate(m.formerName, peers.Dismissed)
		m.formerName = ""
	case m.now-m.roster.Alive[m.formerName].JoinedAt > GoneTimeout:
		m.formerName = ""
	}
}
