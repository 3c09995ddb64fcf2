package cluster

// This file words the errors of a KV. Its user knows its name, keys and voters, but not
// the shards and the map that it is made of.

import (
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"

	"github.com/memberlist/memberlist/internal/cluster/kv"
	"github.com/memberlist/memberlist/internal/cluster/runner"
)

// reworded returns the reason in a response in the terms of a KV. The caller rewords it,
// because the owner may run an earlier release.
func (s *kvStore) reworded(reason string) string {
	return strings.NewReplacer(
		strconv.Quote(kv.MapName(s.name)), strconv.Quote(s.name),
		ErrNotAdmitted.Error(), "the key is moving to another owner",
		ErrShardLost.Error(), "the key's owner has lost its lease",
	).Replace(reason)
}

// named adds the KV's name to an error that names only the key's owner. err may be nil.
func (s *kvStore) named(err error) error {
	if errors.Is(err, ErrNoResponse) || errors.Is(err, ErrMemberGone) {
		return &namedKVError{s.name, err}
	}
	return err
}

// namedKVError is the result of kvStore.named.
type namedKVError struct {
	name  string
	cause error
}

// Error implements error.
func (e *namedKVError) Error() string {
	return fmt.Sprintf("cluster: KV %q: %s", e.name, strings.TrimPrefix(e.cause.Error(), "cluster: "))
}

// Unwrap returns the cause.
func (e *namedKVError) Unwrap() error { return e.cause }

// unservedError completes the error of a call that no owner has taken. Without most voters,
// advice on seeds or on newer data would not help, so they come first.
func (s *Shards) unservedError(e *runner.UnservedError) error {
	notStarted := s.node.notStarted()
	_, wait := s.node.shardsWait(s)
	switch {
	case notStarted != nil && e.LacksVoters:
		return fmt.Errorf("%w (%w)", e, notStarted)
	case notStarted != nil:
		return withWait(e, notStarted)
	case wait != nil && !e.LacksVoters:
		return &runner.UnservedError{Subject: e.Subject, Reason: wait.Error(), Cause: e.Cause}
	}
	return e
}

// quoteMap returns the name of a map for an error.
func quoteMap(name string) string {
	if name, isKV := kv.NameOf(name); isKV {
		return fmt.Sprintf("the KV %q", name)
	}
	return strconv.Quote(name)
}

// mapAttr returns the name of a map for the log.
func mapAttr(key, name string) slog.Attr {
	if name, isKV := kv.NameOf(name); isKV {
		return slog.String("kv", name)
	}
	return slog.String(key, name)
}
