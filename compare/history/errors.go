package history

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Pair is a process that has a member list, and another process.
type Pair struct{ Observer, Subject *Process }

// Errors has, for each pair, the total time in which the observer's list was
// wrong: it lacked the subject although both ran and no outage separated them,
// or it had the subject after its end.
type Errors map[Pair]time.Duration

// Tolerance is the time by which a pair may be wrong for longer than in another
// run. Both libraries are random, and a suspicion alone takes 4 to 24 s.
const Tolerance = 20 * time.Second

// WorseThan returns the errors of e that exceed those of other by more than
// Tolerance.
func (e Errors) WorseThan(other Errors) Errors {
	worse := Errors{}
	for pair, wrong := range e {
		if wrong > other[pair]+Tolerance {
			worse[pair] = wrong
		}
	}
	return worse
}

// Result is the result of a run.
type Result struct {
	Errors
	Unseen []Pair // the subject has ended, and the observer has never listed it
}

// lonelyDetection is how long a node of either library lists a failed member if
// nobody confirms its suspicion: a few probes, and the longest suspicion.
const lonelyDetection = 30 * time.Second

// IfAllWereSeen returns the errors that the run would have had if its observers
// had heard of each process. A node that misses a short job for all its life
// does not list it afterwards. That does not make it better than a node that
// knew the job, and then took the usual time to detect its failure.
func (r Result) IfAllWereSeen() Errors {
	errors := maps.Clone(r.Errors)
	for _, pair := range r.Unseen {
		errors[pair] += lonelyDetection
	}
	return errors
}

// String returns one line for each pair.
func (e Errors) String() string {
	var lines []string
	for pair, wrong := range e {
		lines = append(lines, fmt.Sprintf("%v is wrong about %v for %v\n", pair.Observer, pair.Subject, wrong))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}
