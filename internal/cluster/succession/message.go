package succession

// This file has what members tell each other. All of it is sent as JSON.

// maxAwaited is the number of names in a Generation. They are only for texts.
const maxAwaited = 3

// Generation is the part of a standing that a member announces. It tells the
// others whom to ask. A live member does not keep it up to date.
type Generation struct {
	Has     uint64   `json:"h,omitempty"`
	Needs   uint64   `json:"n,omitempty"`
	Awaited []string `json:"a,omitempty"`
}

// Waits reports whether the member lacks a generation.
func (g Generation) Waits() bool { return g.Has < g.Needs }

// Request gives a member the caller's report, and asks for that member's report.
type Request struct {
	Shards string `json:"shards"`
	// Process is that of the caller.
	Process uint64 `json:"process"`
	Report  Report `json:"report"`
	// Next is 0 unless the caller closes, and its shards have ended. It is then
	// the generation that live members go on with.
	Next uint64 `json:"next,omitempty"`
}

// IsOfClose reports whether the caller closes.
func (r Request) IsOfClose() bool { return r.Next != 0 }

// Answer is the answer to a Request.
type Answer struct {
	Report Report `json:"report"`
	// The other fields are for a caller that closes.
	Drains  bool `json:"drains,omitempty"`
	Writes  bool `json:"writes,omitempty"`  // it drains, but its shards have not ended
	Fetches bool `json:"fetches,omitempty"` // the caller's maps have not arrived yet
}
