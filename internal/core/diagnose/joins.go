package diagnose

// This file records the addresses that the local node could not join.

import (
	"time"

	"github.com/memberlist/memberlist/internal/util/address"
	"github.com/memberlist/memberlist/internal/util/text"
)

// failedJoin is the latest attempt to join an address.
type failedJoin struct {
	time time.Time
	code Code
	err  string
}

// sentence returns the error as the end of a sentence.
func (f *failedJoin) sentence() string { return text.Sentence(f.err) }

// RecordJoin records whether an address could be joined. After a success, an
// earlier failure does not matter any more. The code of a failure is JoinFailed,
// unless err has another one: see WithCode.
func (l *History) RecordJoin(addr string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	addr = truncateName(addr)
	if err == nil {
		l.failedJoins.remove(addr)
	} else {
		*l.failedJoins.use(addr) = failedJoin{time.Now(), CodeOf(err, JoinFailed), errorText(err)}
	}
}

// latestFailedJoins returns the failed joins by address, and whether the local
// node has ever known another member.
func (l *History) latestFailedJoins() (all map[string]failedJoin, met bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all = make(map[string]failedJoin)
	for addr, f := range l.failedJoins.all {
		all[addr] = *f
	}
	return all, l.met
}

// joinProblems returns the failed joins. For a node that has never met another
// one, they are the reason, however old they are. So are the refusals of a node whose
// start is stuck, and those since a node has lost all members. Otherwise they are
// normal: seeds restart, and lists of addresses grow old.
func (l *History) joinProblems(n *Node) (all []Problem) {
	failed, met := l.latestFailedJoins()
	for text, f := range failed {
		addr, _ := address.Parse(text)
		keepsOut := f.code != JoinFailed && (n.IsStuck || n.hasLostAll() && f.time.After(n.Answered))
		if met && !keepsOut && time.Since(f.time) >= recently || n.IsMember(addr) {
			continue
		}
		p := newProblem(f.code, f.time, "This node could not join %s: %s", text, f.sentence())
		if !met && !n.IsUnheard && p.Severity == Info {
			p.Severity = Warning
		}
		all = append(all, p)
	}
	return all
}

// foundingProblems returns the problem of a node that may have started a second
// cluster. For one that has found members, a seed that stays silent is soon as
// normal as for any other.
func (n *Node) foundingProblems() []Problem {
	if n.Others > 0 && time.Since(n.Founded) >= recently {
		return nil
	}
	if n.NoSeeds {
		return []Problem{newProblem(StartedAlone, n.Founded, "The source of this node's seeds returns no address, so the node has started a new cluster. "+
			"If a cluster runs, this node lacks its state, and a rolling deploy would lose it. "+
			"Give all members the same seeds, including the first one.")}
	}
	var unheard []string
	for _, addr := range n.Unheard {
		unheard = append(unheard, addr.String())
	}
	if n.SourceErr != nil {
		unheard = append(unheard, "the source of its seeds ("+errorText(n.SourceErr)+")")
	}
	if len(unheard) == 0 {
		return nil
	}
	return []Problem{newProblem(StartedAlone, n.Founded, "This node has started a new cluster without an answer from %s. "+
		"If a cluster runs there, this node lacks its state, and its writes or a rolling deploy can overwrite that. "+
		"Config.StrictBootstrap prevents that. Unless the node has run with its data directory before, so does discover.Run without Config.MayStartEmpty.", enumerate(unheard))}
}
