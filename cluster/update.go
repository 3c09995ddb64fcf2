package cluster

// This file has what the updates of maps and KVs share: they keep the fields that their
// type does not know. If package codec finds no certain place for one, the update fails,
// unless a deploy has removed that field. The value does not show whether a field is
// from an older or a newer program, so the members are asked whether they read it.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/codec"
	"github.com/memberlist/memberlist/internal/cluster/kv"
	"github.com/memberlist/memberlist/internal/cluster/peers"
	"github.com/memberlist/memberlist/internal/util/logging"
)

// readsQuery asks whether a member's type tells two values apart. The request has both
// values and the map's name, separated by a zero byte, which JSON never contains.
var readsQuery = Query[string, bool]{Name: "\x00reads"}

// keepUnknown returns updated with the fields of stored that typ does not know. name is
// that of the map that has the value.
func (n *Node) keepUnknown(ctx context.Context, name string, typ reflect.Type, stored, updated string) (string, error) {
	for {
		merged, doubt := codec.KeepUnknown(typ, stored, updated)
		if doubt == nil {
			return merged, nil
		}
		if err := n.checkRemoved(ctx, name, stored, doubt.Without); err != nil {
			return "", fmt.Errorf("%w as %v: %v; %w. Declare the field in the type, or erase it with Put", ErrUndecodable, typ, doubt, err)
		}
		n.log.Warn("removed field", "Update drops a field that no member reads", mapAttr("map", name), logging.Error(doubt))
		stored = doubt.Without
	}
}

// checkRemoved returns nil if no member reads the fields that only the first of two
// values has.
func (n *Node) checkRemoved(ctx context.Context, name, with, without string) error {
	if without == "" {
		return errors.New("the type decodes the value differently without it")
	}
	absence := n.checkAllPresent() // a member that reads the field is the better reason
	for r := range readsQuery.CallAll(ctx, n, with+"\x00"+without+"\x00"+name) {
		switch {
		case r.Err != nil:
			return fmt.Errorf("member %q may read it (%w)", r.From, r.Err)
		case r.Value:
			return fmt.Errorf("member %q reads it", r.From)
		}
	}
	return cmp.Or(absence, n.checkAllPresent()) // one may have left before it was asked
}

// checkAllPresent returns an error if a member is expected back, or may be restarting.
func (n *Node) checkAllPresent() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if absent := n.absent(); len(absent) > 0 {
		return fmt.Errorf("member %q may read it, and has neither returned nor been removed", absent[0])
	}
	since := n.departedAt
	if since.IsZero() && n.opts.Seeds != nil { // this node has not seen who left before it joined
		since = n.host.Load().since
	}
	if wait := peers.UnreachableTimeout - time.Since(since); wait > 0 {
		return fmt.Errorf("a member that reads it may be restarting, so the field does not count as removed for another %v", wait.Round(time.Second))
	}
	return nil
}

// answerReads is the handler of readsQuery.
func (n *Node) answerReads(_ context.Context, _, request string) (bool, error) {
	with, rest, _ := strings.Cut(request, "\x00")
	without, name, _ := strings.Cut(rest, "\x00")
	typ := n.typeOfValues(name)
	return typ != nil && (isRaw(typ) || codec.Distinguishes(typ, with, without)), nil
}

// typeOfValues is like typeOfMap, but returns the program's type for the map of a KV.
func (n *Node) typeOfValues(mapName string) reflect.Type {
	if name, isKV := kv.NameOf(mapName); isKV {
		return n.typeOfKV(name)
	}
	return n.typeOfMap(mapName)
}

// typeOfKV returns the type with which the program has opened a KV, or nil.
func (n *Node) typeOfKV(name string) reflect.Type {
	n.kvs.opening.Lock()
	defer n.kvs.opening.Unlock()
	if s := n.kvs.byName[name]; s != nil {
		return s.typ
	}
	return nil
}
