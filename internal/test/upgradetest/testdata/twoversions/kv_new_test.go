package twoversions

// This file tries the calls of a KV that the release lacks.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

// refusals counts the calls that an owner of the release has refused.
type refusals struct{ keys, upserts int }

// tryNewCalls lets a member of the current version call Keys and Upsert, if there is one.
// They may be refused only while a member that can own keys runs the release.
func (k *kvHistory) tryNewCalls(total *refusals) {
	var counters *cluster.Counters
	hasOldOwner := false
	for _, name := range slices.Sorted(maps.Keys(k.members)) {
		if c := k.stores[name].current; c != nil {
			counters = c
		} else if name != "client" {
			hasOldOwner = true
		}
	}
	if counters == nil {
		return
	}
	ctx, cancel := context.WithTimeout(k.t.Context(), 2*time.Minute)
	defer cancel()
	before := *total
	total.keys += k.listAll(ctx, counters)
	total.upserts += k.upsertAll(ctx, counters)
	if !hasOldOwner && *total != before {
		k.t.Errorf("without an old owner, the refusals rise from %+v to %+v", before, *total)
	}
}

// isRefusal reports whether an error is certain, and blames the owner's release.
func isRefusal(err error) bool {
	return err != nil && !errors.Is(err, cluster.ErrUncertain) && strings.Contains(err.Error(), "it runs an older release")
}

func (k *kvHistory) listAll(ctx context.Context, c *cluster.Counters) (refused int) {
	var got []string
	for key, err := range c.Keys(ctx, "", "") {
		if isRefusal(err) && got == nil {
			return 1
		}
		k.check(err)
		got = append(got, key)
	}
	if want := slices.Sorted(maps.Keys(k.items)); !slices.Equal(got, want) {
		k.t.Errorf("Keys yields %q, want %q", got, want)
	}
	return 0
}

// upsertAll changes all keys at once, so the calls share requests. Every second one changes
// the TTL, and the others must succeed.
func (k *kvHistory) upsertAll(ctx context.Context, c *cluster.Counters) (refused int) {
	keys := slices.Sorted(maps.Keys(k.items))
	results, errs := make([]cluster.Item[int64], len(keys)), make([]error, len(keys))
	var calls sync.WaitGroup
	for i, key := range keys {
		calls.Go(func() {
			results[i], errs[i] = c.Upsert(ctx, key, func(item *cluster.Item[int64]) error {
				item.Value++
				if i%2 == 0 {
					item.TTL = item.TTL.Round(time.Hour) + time.Hour
				}
				return nil
			})
		})
	}
	calls.Wait()
	for i, key := range keys {
		if i%2 == 0 && isRefusal(errs[i]) {
			refused++
			continue
		}
		k.check(errs[i])
		got := results[i]
		k.items[key], k.revisions[key] = item{k.items[key].Value + 1, got.Revision, got.TTL.Round(time.Hour)}, got.Revision
	}
	return refused
}
