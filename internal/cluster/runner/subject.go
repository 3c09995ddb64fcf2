package runner

import (
	"fmt"
	"log/slog"
	"strings"
)

// KVPrefix precedes the name of a KV in the name of its shards.
const KVPrefix = "kv/"

// Subject is the name of some shards in errors, problems and the log. The user of a KV
// has opened no shards, so those texts speak of the KV and its keys.
type Subject string

// KV returns the name of the KV that has the shards, if there is one.
func (s Subject) KV() (name string, isKV bool) { return strings.CutPrefix(string(s), KVPrefix) }

// Say selects one of two texts.
func (s Subject) Say(ofShards, ofKV string) string {
	if _, isKV := s.KV(); isKV {
		return ofKV
	}
	return ofShards
}

// String returns a noun and a name, as in `shards "jobs"` or `KV "sessions"`.
func (s Subject) String() string {
	name, _ := s.KV()
	return fmt.Sprintf("%s %.70q", s.Say("shards", "KV"), name)
}

// title is String at the beginning of a sentence.
func (s Subject) title() string { return strings.ToUpper(s.String()[:1]) + s.String()[1:] }

// attr returns the name for the log.
func (s Subject) attr() slog.Attr {
	name, _ := s.KV()
	return slog.String(s.Say("shards", "kv"), name)
}

func (s *Shards) subject() Subject { return Subject(s.opts.Name) }

func (q voters) subject() Subject { return Subject(q.shards) }
