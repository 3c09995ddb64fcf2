package cluster

// This file gives members of version 0.1.0 a status, and tells those of 0.2.0 who
// has failed. Package replica translates the shared data of older members.

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/protocol"
)

// olderProfileVersion tells releases 0.3.0 and 0.4.0 that this member knows all
// their features. They do not read the protocol in an announcement.
const olderProfileVersion = 2

// olderVisitorPrefix begins the name of the command "memberlist keys" of 0.1.0.
const olderVisitorPrefix = "memberlist-keys-"

// olderProfile returns the profile of an older member, which announces none.
func olderProfile(name string) *profile {
	if strings.HasPrefix(name, olderVisitorPrefix) {
		return &profile{Status: uint8(Visiting)}
	}
	return &profile{Status: uint8(Serving)}
}

// anyIgnoresStatus reports whether a member selects owners whatever their status.
func anyIgnoresStatus(members []listed) bool {
	return slices.ContainsFunc(members, func(m listed) bool { return m.protocol < protocol.Status && m.Status != Visiting })
}

// olderAbsentQuery is how a member of version 0.2.0 learns of members that have
// failed, before it changes keys. The response says how long ago each has failed.
var olderAbsentQuery = Query[struct{}, map[string]time.Duration]{Name: "\x00failed"}

// absentForOlder is the handler of olderAbsentQuery. The caller remembers a
// failure until it is a day old. So each is reported as almost that old, and the
// caller forgets it soon after the directory does.
func (n *Node) absentForOlder(context.Context, string, struct{}) (map[string]time.Duration, error) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	ages := make(map[string]time.Duration)
	for _, name := range n.absent() {
		ages[name] = 24*time.Hour - time.Minute
	}
	return ages, nil
}
