package admin

// This file decides whether a voter of a KV may be restarted. The list of members still
// has a host for some seconds after it is lost, so only fresh answers count.

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/majority"
)

// Report is the name of a query without a request. Its response is a VoterReport.
const Report = "\x00voter"

const (
	// PingTimeout limits the pings for a VoterReport. It exceeds a round trip around the earth.
	PingTimeout = 750 * time.Millisecond
	// AskTimeout limits the wait for a VoterReport. A status page waits that long for a
	// voter that has just failed.
	AskTimeout = 2 * PingTimeout
)

// VoterReport is what a member says about itself.
type VoterReport struct {
	KVs     map[string]Vote // by name
	Reaches []string        // the other voters that have just answered its ping
}

// Vote is a member's part in one KV.
type Vote struct {
	Voters []string // sorted
	State  string   // Ready, or a few words on what it lacks
}

// These are the states of a voter that decide about restarts.
const (
	Ready   = "ready"       // it has the data, stores changes and takes keys
	NotOpen = "KV not open" // it runs without the KV, as during a deploy that adds one
)

// KVVoters describes the voters of a KV.
type KVVoters struct {
	Name   string
	Voters []Voter // sorted by name; none if the KV has no voters
}

// Voter is a voter as another member has found it.
type Voter struct {
	Name    string
	State   string   // as in a Vote, or why there is none
	Reaches []string // as in a VoterReport
}

// RestartObstacle says why a restart of a voter might stop the KV, or returns "". The
// other voters that are ready must be a majority, and reach each other without a relay,
// unless the voter has no part in the KV yet.
func (k KVVoters) RestartObstacle(voter string) string {
	var all majority.Voters
	var ready []Voter
	var lacking []string
	for _, v := range k.Voters {
		switch all = append(all, v.Name); {
		case v.Name == voter && v.State == NotOpen:
			return ""
		case v.Name == voter:
		case v.State == Ready:
			ready = append(ready, v)
		default:
			lacking = append(lacking, fmt.Sprintf("%q (%s)", v.Name, v.State))
		}
	}
	switch {
	case all.Suffice(len(ready)):
		return brokenLink(ready)
	case len(lacking) == 0:
		return "the KV needs at least three voters for that"
	}
	return "no majority is ready without " + strings.Join(lacking, ", ")
}

// brokenLink describes two voters of which one does not reach the other, or returns "".
func brokenLink(voters []Voter) string {
	for _, from := range voters {
		for _, to := range voters {
			if from.Name != to.Name && !slices.Contains(from.Reaches, to.Name) {
				return fmt.Sprintf("%q has not answered a ping of %q", to.Name, from.Name)
			}
		}
	}
	return ""
}
