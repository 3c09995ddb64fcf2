package sim

// Invariant is a condition that must always hold.
type Invariant struct {
	Name string
	Text string
}

var (
	invEncoding       = &Invariant{"messages can be decoded", "every packet of a node can be unpacked and decoded"}
	invGrow           = &Invariant{"incarnations grow", "each announcement of a process has a higher incarnation than the previous one"}
	invIncarnation    = &Invariant{"incarnations come from their owner", "no table has an incarnation that the member itself has not reached"}
	invClaims         = &Invariant{"identities come from their owner", "an alive member has the identity that it announced at that incarnation"}
	invReturn         = &Invariant{"members return with a new incarnation", "a suspect, dead or left member is alive again only with a higher incarnation, unless its name was removed or has moved"}
	invRefute         = &Invariant{"accusations are refuted", "a node that receives a wrong claim about itself has a higher incarnation after that step, unless its link has just recovered from a failure"}
	invPrecedence     = &Invariant{"claims are ordered", "at the same incarnation dead overrides suspect and suspect overrides alive, and a higher incarnation overrides a lower one"}
	invDeadRows       = &Invariant{"dead rows are suspicions", "a member that is dead in another table becomes suspect, not dead"}
	invMove           = &Invariant{"names are not stolen", "a name moves to another address only if its member has left, was dead for as long as the settings require, or a process at the new address has answered"}
	invNoSelfSend     = &Invariant{"nodes do not send to themselves", "no packet, gossip or push/pull goes to the node that sends it"}
	invHealth         = &Invariant{"health scores recover", "after enough successful probes the health score is 0"}
	invSelf           = &Invariant{"nodes are members of their own table", "a node is alive in its own table, or left if it has left"}
	invFalseSuspicion = &Invariant{"no suspicion without a fault", "while there are no faults no member is suspected"}
	invEvents         = &Invariant{"events alternate", "for each member the events are a join, then updates and suspicions, then a leave, then another join"}
	invBudget         = &Invariant{"packets fit", "no packet is larger than PacketSize"}
	invBounds         = &Invariant{"queues are bounded", "a node queues at most one membership broadcast per name"}
	invReap           = &Invariant{"dead members are removed in time", "no row is dead or left for longer than GossipToTheDeadTime, and no other row is removed"}
	invMinSuspicion   = &Invariant{"suspicions have a minimum", "a suspicion lasts at least for the minimum timeout"}
	invCrash          = &Invariant{"verdicts need facts", "a crash needs a refused or closed connection after the watch stream has ended without a goodbye, or a refusal and the verdict about another member; a silent host needs HostTimeout and a connection without an answer"}
	invMaxSuspicion   = &Invariant{"suspicions have a maximum", "a suspicion lasts at most for the maximum timeout, or about twice that if the node receives nothing"}
	invDeadline       = &Invariant{"deadlines are sensible", "a running node has a deadline within a ProbeInterval, and does not wake up again and again at the same instant"}
	invCounts         = &Invariant{"counters are right", "the counters of a node match its table"}
	invTombstone      = &Invariant{"removed members stay removed", "no member joins at an incarnation at which it was removed, unless a process with that name runs"}
	invAgree          = &Invariant{"the cluster converges", "some time after the last fault, all nodes know the same living members with the same incarnation, address and metadata, and no others"}
	invDrain          = &Invariant{"queues become empty", "some time after the last change all broadcast queues are empty"}
	invFaultsInjected = &Invariant{"faults were injected", "a run without faults does not test anything"}
)

// Invariants returns all invariants.
func Invariants() []*Invariant {
	return []*Invariant{invEncoding, invGrow, invIncarnation, invClaims, invReturn, invRefute,
		invPrecedence, invDeadRows, invMove, invNoSelfSend, invHealth, invSelf, invFalseSuspicion, invEvents,
		invBudget, invBounds, invReap, invMinSuspicion, invCrash, invMaxSuspicion, invDeadline,
		invCounts, invTombstone, invAgree, invDrain,
		invFaultsInjected}
}
