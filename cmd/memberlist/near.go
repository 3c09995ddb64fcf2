package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/core/vivaldi"
	"github.com/memberlist/memberlist/internal/util/task"
)

// sortByDistance sets the distances of members from the one in the flag -near,
// and sorts by them. Members without a distance come last. The coordinates are
// in the acks of pings.
func (r *request) sortByDistance(ctx context.Context, v *view) error {
	p, err := r.pinger()
	if err != nil {
		return err
	}
	coordinateOf := func(m *row) vivaldi.Coordinate {
		answer, _ := p.ping(ctx, m.Address, m.Name, min(r.timeout, pingWait))
		return answer.coordinate
	}
	if v.near == nil {
		return fmt.Errorf("-near %.100s: the node knows no such member", r.near)
	}
	from := coordinateOf(v.near)
	if !from.Valid() {
		return fmt.Errorf("-near %.100s: the member does not answer pings (they need -label and -key-file), or has no coordinate yet", r.near)
	}
	var others []*row
	for i := range v.rows {
		if m := &v.rows[i]; m.Name != r.near && m.State != "left" {
			others = append(others, m)
		}
	}
	task.ForEach(others, pingsAtOnce, func(_ int, m *row) {
		if to := coordinateOf(m); to.Valid() {
			m.Distance = from.RTT(to)
		}
	})
	rank := func(m row) time.Duration {
		if m.Name == r.near {
			return 0
		}
		return cmp.Or(m.Distance, math.MaxInt64)
	}
	slices.SortStableFunc(v.rows, func(a, b row) int { return cmp.Compare(rank(a), rank(b)) })
	return nil
}
