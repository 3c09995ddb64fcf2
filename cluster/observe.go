package cluster

import "github.com/memberlist/memberlist/internal/diagnose"

// ReportedProblems is called by package memberlist, which shows these problems
// together with its own.
func (d *delegate) ReportedProblems() []diagnose.Problem { return d.node.problems.Problems() }
