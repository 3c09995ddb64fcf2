package swim

// verdict is what follows from an alive claim.
type verdict uint8

const (
	skip      verdict = iota // nothing: the claim is outdated or known already
	refuse                   // nothing: its incarnation is forged
	dispute                  // another process has the name: this is reported as a conflict
	verify                   // another process claims the name: pings decide who gets it
	findRival                // another process claims the name of this node: it is a conflict if that process answers
	wrong                    // it is about this node and wrong: this node refutes it
	accept                   // it is applied
)

// carrier is how a claim was received.
type carrier uint8

const (
	fromGossip   carrier = iota
	fromPushPull         // a row of another node's table
)

// judgeAlive decides about a valid alive claim about a member in the table, or
// about this node.
func (n *node) judgeAlive(known *member, c *claim) verdict {
	us := known == n.self
	switch {
	case us && n.HasLeft():
		return skip
	case forged(c.incarnation, known.incarnation):
		return refuse
	case known.Addr != c.Addr:
		return n.judgeMove(known, c)
	case us && c.incarnation < known.incarnation:
		return skip
	case us && c.incarnation == known.incarnation && c.hasIdentity(known.Identity) && c.allowsZone(known.zone()):
		return skip
	case us:
		return wrong
	case !newer(c.incarnation, known.incarnation) && !c.addsZone(known):
		return skip
	}
	return accept
}

// judgeMove decides about an alive claim whose address differs from that of the
// member in the table. It may come from another process with the same name. It
// is accepted at once if the member has left, or has been dead for
// DeadNodeReclaimTime.
func (n *node) judgeMove(known *member, c *claim) verdict {
	age, patience := n.clock.since(known.since), n.params.DeadNodeReclaimTime
	switch {
	case n.hadAddress(known, c) && c.incarnation <= known.incarnation && (known == n.self || known.state == Left):
		return skip
	case n.hadAddress(known, c) && known == n.self:
		return wrong
	case known.state == Left, known.state == Dead && patience > 0 && age > patience:
		return accept
	case !n.params.enabled(Takeover):
		return dispute
	case known == n.self:
		return findRival
	}
	return verify
}

// hadAddress reports whether a member had the address in the claim before it
// moved.
func (n *node) hadAddress(known *member, c *claim) bool {
	r := n.records.find(known.Name)
	return r != nil && r.formerTill > n.clock.now && c.Addr == r.former
}
