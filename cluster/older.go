package cluster

// This file gives members of commit 499da43 a status. What shared data needs for
// them is in the file older.go of package replica.

import (
	"slices"
	"strings"
)

// olderVisitorPrefix begins the name of their command "memberlist keys".
const olderVisitorPrefix = "memberlist-keys-"

// olderProfile returns the profile of an older member, which announces none.
func olderProfile(name string) *profile {
	if strings.HasPrefix(name, olderVisitorPrefix) {
		return &profile{Status: uint8(Visiting)}
	}
	return &profile{Status: uint8(Serving), isOld: true}
}

// hasOlder reports whether a member selects owners without regard to the status.
func hasOlder(members []listed) bool {
	return slices.ContainsFunc(members, func(m listed) bool { return m.profile.isOld })
}
