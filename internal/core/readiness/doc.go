// Package readiness decides whether a node is ready. Its Machine has no clock,
// lock or I/O: join.Joiner passes it the events, and carries out its Output.
//
// The invariant is that a ready node has the application's state of a node that
// had it, or has found that nobody has it. The first node to find that founds
// the cluster.
//
//	Joining ──▶ Loading ──▶ Ready
//	   ▲                      │
//	   └──────── Left ◀───────┘
//
// A node is Joining until a member has pinged it, or it has been alone for long
// enough, and while more seeds refuse it than it has members: see contact.go.
// It is then Loading until it has the state: see state.go. It stays Ready until
// it leaves. Left and Stopped can follow any state. Why a node waits is no
// further state, but Verdict.Reason.
//
// A node without a Delegate needs no state. Any other gets it in one of four ways:
//
//   - It merges a join with a holder, which is a node that has the state. Each
//     push/pull says whether its sender is one: see transfers.go.
//   - It asks its members, and joins one that is a holder: see survey.go.
//   - It founds the cluster, because no member has the state or expects it. With
//     StrictBootstrap, it must be a seed, and all seeds must have answered.
//   - A member has founded the cluster since this node has had members, so there
//     is no write that it has missed.
//
// The scenarios in testdata show each of them.
package readiness
