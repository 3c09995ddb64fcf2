package main

// This file takes and releases a lock for which nobody waits.

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go/jetstream"
)

// lockName is no key of the other rows.
func (k key) lockName() string { return "lock-" + k.String() }

func (s *clusterStore) lock(ctx context.Context, k key) error {
	return s.locks[k.member()].Do(ctx, k.lockName(), func(context.Context, uint64) error { return nil })
}

// lock creates a key, and deletes its revision. For a key that was deleted before, Create
// sends three requests, of which the read may be out of date. The key has no TTL, so a real
// lock would need more.
func (s *natsStore) lock(ctx context.Context, k key) error {
	bucket := s.buckets[k.member()]
	revision, err := bucket.Create(ctx, k.lockName(), []byte("holder"))
	for errors.Is(err, jetstream.ErrKeyExists) || isRefusedForNow(err) {
		revision, err = bucket.Create(ctx, k.lockName(), []byte("holder"))
	}
	if err != nil {
		return err
	}
	for {
		if err := bucket.Delete(ctx, k.lockName(), jetstream.LastRevision(revision)); !isRefusedForNow(err) {
			return err
		}
	}
}
