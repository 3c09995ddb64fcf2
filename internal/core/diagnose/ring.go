package diagnose

// ring stores the latest entries. When it has Size entries, each new one replaces
// the oldest. Entries are numbered from 0 in the order in which they were added.
type ring struct {
	list  []Entry // entry n is at n % Size
	count uint64  // number of entries ever added
}

func (r *ring) add(e Entry) {
	if len(r.list) < Size {
		r.list = append(r.list, e)
	} else {
		*r.at(r.count) = e
	}
	r.count++
}

// at returns the entry with the number n.
func (r *ring) at(n uint64) *Entry { return &r.list[n%Size] }

// oldest returns the number of the oldest entry that still exists.
func (r *ring) oldest() uint64 { return r.count - uint64(len(r.list)) }
