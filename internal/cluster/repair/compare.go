package repair

import (
	"math/bits"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
)

// MaxWork is the number of entries and buckets that comparisons may visit in a
// second. It limits the load that misbehaving members can cause to a fraction
// of one processor.
const MaxWork = 4 << 20

// MaxAnswer returns the size in bytes at which a member stops sending entries
// in response to one message. The remaining entries need another
// request. It is a quarter of the store, but at least the longest value, and
// at most half of the least room in the outbox of package cluster.
func MaxAnswer(maxBytes int) int { return min(max(maxBytes/4, entries.MaxValue), 16<<20) }

// Copy is this member's copy of a space, with the state of its comparisons.
type Copy struct {
	entries.Map
	State format.State // never Absent
	Burst Period       // in which changes are arriving over the tree
	// IsVisitors is true for a visitor's copy, which may stem from new members only.
	IsVisitors bool
	// HasGaps is true for a kept map that had no room for an entry. It requests only
	// the keys that it has, so that it learns of their deletion.
	HasGaps bool
	// Began is a timestamp below which neither this copy nor its sources have had an
	// entry, or 0.
	Began uint64

	pull     pull
	parallel map[string]*pull // by member; unless nil, it replaces pull
	repairs  uint8            // comparisons that this member has begun since it last met an equal copy
}

// LacksData reports whether others may have entries that the copy never had.
func (local *Copy) LacksData() bool { return local.State != format.Complete }

// Describe returns what other members learn about the copy first.
func (local *Copy) Describe() format.Digest {
	d := format.Digest{Space: local.Ref, State: local.shownState(), Sum: local.Digest(), Forgotten: local.Forgotten(), Floor: local.Floor()}
	if d.HasHistory() {
		d.Began = local.Began
	}
	return d
}

// shownState is State for other members. They do not take a visitor's copy for
// complete, nor one with gaps or doubts.
func (local *Copy) shownState() format.State {
	if (local.IsVisitors || local.HasGaps || local.HasDoubts()) && local.State == format.Complete {
		return format.Fetching
	}
	return local.State
}

// NoteEqual records that another member has the same entries.
func (local *Copy) NoteEqual() { local.repairs = 0 }

// message begins a message about the copy.
func (local *Copy) message(kind format.Kind, to format.Route, f format.Flags) format.Message {
	if local.shownState() == format.Complete {
		f |= format.IsComplete
	}
	return format.Message{Kind: kind, Route: to, Flags: f, Space: local.Ref}
}

// isReceivingBurst reports whether a comparison with a member would only find
// entries that are on their way. isComplete is true if that member has the
// data.
func (local *Copy) isReceivingBurst(now time.Duration, isComplete bool) bool {
	return !local.LacksData() && isComplete && local.Burst.delaysComparison(now)
}

// Comparer takes the steps of all comparisons of a member. Its caller keeps the
// exported fields up to date.
type Comparer struct {
	Self      string
	MaxAnswer int // bytes of entries at which a response to one message ends
	Now       time.Duration
	// Receiving returns for how long the oldest incomplete message has been
	// arriving, or 0.
	Receiving func() time.Duration
	// OnlyOwn is true while the entries that others have written must not be
	// sent, because they may have been deleted long ago.
	OnlyOwn bool

	work      int           // entries and buckets visited since workSince
	workSince time.Duration // less than a second before the latest step
}

// Result is what has happened in a step.
type Result struct {
	Messages   []format.Message // without their sender
	Differs    bool             // the copies differ, so a further comparison should follow
	Heard      *Heard           // unless nil, the copy now has all entries of a member
	Overloaded bool             // the step was not taken, because MaxWork is used up
}

// Heard names a member of which a copy has all entries.
type Heard struct {
	From       string
	IsComplete bool // that member lacks none
}

// MaySend reports whether an entry may be sent to another member.
func (c *Comparer) MaySend(e *entries.Entry) bool { return !c.OnlyOwn || e.Writer == c.Self }

// MayWork reports whether a comparison may take a step, because MaxWork is not
// used up in this second.
func (c *Comparer) MayWork() bool {
	if c.Now-c.workSince >= time.Second {
		c.work, c.workSince = 0, c.Now
	}
	return c.work < MaxWork
}

// Begin begins a comparison with a member whose copy has another digest, unless
// the entries that it would find are arriving.
func (c *Comparer) Begin(local *Copy, to format.Route, theirs format.State) Result {
	isComplete := theirs == format.Complete
	if local.isReceivingBurst(c.Now, isComplete) || c.isWaiting(local, to.To, isComplete) {
		return Result{}
	}
	local.pullFrom(to.To).expect(c.Now, to.To, isComplete)
	if local.repairs%2 == 1 { // the previous repair may have been lost in a long packet
		to.Stream = true
	}
	local.repairs++
	return c.Buckets(local, to)
}

// Buckets is the first step of a comparison.
func (c *Comparer) Buckets(local *Copy, to format.Route) Result {
	if !c.MayWork() {
		return Result{Overloaded: true}
	}
	c.work += local.NumBuckets() + entries.BucketSize
	msg := local.message(format.Buckets, to, 0)
	msg.Buckets = local.Digests(min(bits.Len(uint(local.Count()/entries.BucketSize)), format.MaxBucketBits))
	return Result{Messages: []format.Message{msg}}
}

// ReceiveBuckets answers with the hashes of the entries in the buckets that
// differ.
func (c *Comparer) ReceiveBuckets(local *Copy, msg *format.Message) Result {
	if !c.MayWork() {
		return Result{Overloaded: true}
	}
	differ := entries.Selection{Bits: msg.BucketBits(), Selected: make([]bool, len(msg.Buckets))}
	for i, digest := range local.Digests(differ.Bits) {
		differ.Selected[i] = digest != msg.Buckets[i]
	}
	c.work += local.NumBuckets() + len(msg.Buckets)
	r := Result{Differs: slices.Contains(differ.Selected, true)}
	isComplete := msg.Flags.Has(format.IsComplete)
	var f format.Flags
	switch {
	case msg.Token != 0: // a handover needs an answer in any case
	case !r.Differs && isComplete || local.isReceivingBurst(c.Now, isComplete):
		return r
	case c.isWaiting(local, msg.From, isComplete):
		f = format.IsReply // the sender need not offer what this member lacks
	case local.LacksData() && isComplete:
		f = format.WantsReply
		local.pullFrom(msg.From).expect(c.Now, msg.From, isComplete)
	}
	r.Messages = []format.Message{c.Hashes(local, msg.Back(), f, differ)}
	return r
}

// Hashes returns a message with the hashes of the entries in the selected
// buckets. If they are more than format.MaxHashes, it leaves out the last ones.
// If that cuts a bucket, the other member may send entries that this one has.
func (c *Comparer) Hashes(local *Copy, to format.Route, f format.Flags, buckets entries.Selection) format.Message {
	msg := local.message(format.Hashes, to, f)
	msg.Selection = buckets
	for key, e := range local.Select(buckets) {
		if len(msg.Hashes) == format.MaxHashes {
			msg.Flags |= format.IsPartial
			msg.Selection.Selected = slices.Clone(buckets.Selected)
			clear(msg.Selection.Selected[entries.BucketOf(key, buckets.Bits)+1:])
			break
		}
		msg.Hashes = append(msg.Hashes, entries.Hashes{Key: key, Entry: e.Hash})
	}
	c.work += len(msg.Hashes)
	return msg
}

// ReceiveHashes offers the entries that the sender lacks or has in another
// version, and requests those that this member does. It changes msg.Hashes.
func (c *Comparer) ReceiveHashes(local *Copy, msg *format.Message) Result {
	if !c.MayWork() {
		return Result{Overloaded: true}
	}
	var offer []format.Message
	if !msg.Flags.Has(format.IsReply) { // otherwise the sender has requested what it lacks already
		offer = c.offer(local, msg)
	}
	c.work += len(msg.Hashes)
	r := c.want(local, msg, slices.DeleteFunc(msg.Hashes, local.Has))
	r.Messages = append(offer, r.Messages...)
	return r
}

// offer returns the entries that the sender of hashes lacks, or only the hashes
// of this member if they are many or large.
func (c *Comparer) offer(local *Copy, msg *format.Message) []format.Message {
	lacking := c.Lacking(local, msg, largePull+1)
	if msg.Flags.Has(format.WantsReply) || isLarge(lacking) {
		return []format.Message{c.Hashes(local, msg.Back(), format.IsReply|msg.Flags&format.IsPartial, msg.Selection)}
	}
	msgs, _ := c.Batches(local, msg.Back(), slices.Values(lacking))
	return msgs
}

// isLarge reports whether entries are too many or too large to send unasked.
func isLarge(list []*entries.Entry) bool {
	size := 0
	for _, e := range list {
		size += len(e.Value)
	}
	return len(list) > largePull || size > format.MaxBatch
}

// Lacking returns up to limit entries in the selected buckets of a message that
// are not among its hashes.
func (c *Comparer) Lacking(local *Copy, msg *format.Message, limit int) (lacking []*entries.Entry) {
	c.work += local.NumBuckets()
	theirs := msg.Hashes // both sides are sorted by the hashes of their keys
	for key, e := range local.Select(msg.Selection) {
		c.work++
		for len(theirs) > 0 && theirs[0].Key < key {
			theirs = theirs[1:]
		}
		i := 0
		for i < len(theirs) && theirs[i].Key == key && theirs[i].Entry != e.Hash {
			i++
		}
		if i < len(theirs) && theirs[i].Key == key {
			continue
		}
		lacking = append(lacking, e)
		if len(lacking) == limit {
			break
		}
	}
	return lacking
}
