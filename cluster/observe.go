package cluster

// This file shows a Node to those who have only its Memberlist.

import (
	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/diagnose"
	"github.com/memberlist/memberlist/internal/util/text"
)

// NodeOf returns the Node that has created a Memberlist, or nil if the Memberlist
// does not belong to one.
func NodeOf(list *memberlist.Memberlist) *Node {
	if d, ok := list.Delegate().(*delegate); ok {
		return d.node
	}
	return nil
}

// ReportedProblems is called by package memberlist, which shows these problems
// together with its own.
func (d *delegate) ReportedProblems() []diagnose.Problem {
	d.node.reportWaits()
	d.node.reportBlockedLoads()
	return d.node.problems.Problems()
}

// ExplainStatus is called by Memberlist.Explain. It returns sentences about the
// status of a member, or "" if it has none.
func (d *delegate) ExplainStatus(name string) string {
	m, ok := d.node.Member(name)
	if !ok {
		return ""
	}
	sentences := "Its status is " + m.Status.String() + "."
	if m.CheckError != "" && name != d.node.conf.Name { // the own error is a problem
		sentences += text.Sentence(" Its check fails: " + m.CheckError)
	}
	if m.Serves && m.Status != Serving {
		sentences += " It takes work nevertheless, because no member is healthy."
	}
	return sentences
}
