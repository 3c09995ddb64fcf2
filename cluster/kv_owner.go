package cluster

// This file serves the requests for the keys of a KV that this member owns. Package
// kv has the rules.

import (
	"context"
	"errors"
	"fmt"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/kv"
	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// own is the callback of the KV's shards.
func (s *kvStore) own(ctx context.Context, shard Shard) {
	_ = kvQuery.Handle(shard, s.serve) // the name is valid, and not in use
	<-ctx.Done()
}

// serve is the handler of kvQuery.
func (s *kvStore) serve(ctx context.Context, key string, request []byte) ([]byte, error) {
	req, err := kv.DecodeRequest(request)
	if err != nil {
		return nil, err
	}
	return s.respond(ctx, key, req).Encode(), nil
}

// respond runs a request, and waits until its result is durable. A read waits too,
// because the value may be unconfirmed, or the lease may have expired.
func (s *kvStore) respond(ctx context.Context, key string, req kv.Request) kv.Response {
	if err := s.checkAlone(); err != nil {
		return kv.Failure(kv.Refused, err)
	}
	step, err := s.apply(ctx, key, req)
	switch {
	case errors.Is(err, ErrFull):
		return kv.Response{Status: kv.Full}
	case err != nil:
		return kv.Failure(kv.Unavailable, err)
	}
	switch err := s.data.syncAsOwner(ctx); {
	case err == nil:
		return step.Response
	case step.IsChange:
		return kv.Failure(kv.Uncertain, err)
	default:
		return kv.Failure(kv.Unavailable, err)
	}
}

// checkAlone returns an error if a KV for one member runs on several.
func (s *kvStore) checkAlone() error {
	if !s.isForOneMember() {
		return nil
	}
	for _, m := range s.node.view().members {
		if m.Name != s.node.conf.Name && m.profile.Shards[s.shardsName()].Runs {
			return fmt.Errorf("%q runs it too, so it needs KVOptions.Voters, or else AllowSplitBrain", m.Name)
		}
	}
	return nil
}

var errOwnerLoads = errors.New("the key's owner is loading the data")

// apply runs a request on this replica. After an error, nothing was written.
func (s *kvStore) apply(ctx context.Context, key string, req kv.Request) (step kv.Step, err error) {
	space := s.data.space
	err = s.data.changeAsOwner(ctx, key, func(store *replica.Member, t replica.Time, owned ownedKey) error {
		if space.Writes == entries.WriteDrafts { // they would not get owned.version
			return errOwnerLoads
		}
		var old kv.State
		if b := s.data.basisAt(t.Now, key, expiry{keep: true}); b.exists {
			old = kv.Load(b.old.data, b.ttl)
		}
		hasExpired := !old.Exists() && store.Store.MayBeWritten(&space.Map, key)
		switch step = req.Handle(old, owned.isInherited || hasExpired, owned.version); {
		case !step.MustWrite:
			return nil
		case step.Next.Exists():
			return store.Put(t, space, key, step.Next.Stored(), step.Next.TTL)
		}
		return store.Delete(t, space, key)
	})
	return step, err
}
