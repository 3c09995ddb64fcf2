package main

// This file has the color that the nodes share, and explains why a color is gone.

import (
	"fmt"
	"maps"
	"slices"
)

// colorKey is the key of the value that the nodes share.
const colorKey = "color"

// palette has the colors for which the page has a style.
var palette = []string{"blue", "green", "yellow", "violet"}

// write is the value that the nodes share. Its zero value means no color.
type write struct {
	Color  string // one of palette
	Writer string
	Number int // counts the writes of all nodes, from 1
}

func (w write) String() string { return w.Writer + "'s " + w.Color }

// value returns the shared value as this node has it.
func (n *node) value() (w write) {
	if n.list != nil {
		w, _ = n.values.Get(colorKey)
	}
	return w
}

// colorHistory follows the writes of the shared color.
type colorHistory struct {
	count     int             // of the writes
	held      map[*node]write // at the latest call of losses
	explained map[write]bool  // the visitor knows why these writes have been replaced
}

// write changes the shared color on a node. Gossip takes it to the others.
func (h *colorHistory) write(n *node, color string) error {
	replaced := n.value()
	h.count++
	w := write{color, n.name, h.count}
	if err := n.values.Put(colorKey, w); err != nil {
		return err
	}
	h.held[n], h.explained[replaced] = w, true
	return nil
}

// losses returns a line for each write that has lost to another one since the
// previous call, or has ended with the last process that had it.
func (h *colorHistory) losses(nodes []*node) (lines []string) {
	for _, n := range nodes {
		old, now := h.held[n], n.value()
		h.held[n] = now
		switch {
		case old.Color == "" || old.Color == now.Color:
		case now.Color != "" && !h.explained[old]:
			h.explained[old] = true
			lines = append(lines, explainLoss(old, now))
		case now.Color == "" && !h.isHeld(old.Color):
			lines = append(lines, fmt.Sprintf("%s is lost: only %s still had it, and the demo stores nothing on disk", old.Color, n.name))
		}
	}
	return lines
}

// isHeld reports whether some node has a color.
func (h *colorHistory) isHeld(color string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(h.held)), func(w write) bool { return w.Color == color })
}

// explainLoss says why a write has lost. The later write wins, except that a new
// process must not overwrite the cluster's data: until it meets another node, its
// writes are defaults. See "Default values" in docs/cluster/maps.md.
func explainLoss(loser, winner write) string {
	if winner.Number > loser.Number {
		return fmt.Sprintf("%s loses to %s, because the later write wins", loser, winner)
	}
	return fmt.Sprintf("%s loses to the older %s: %s had started alone, so its write was only a default for a cluster without a color", loser, winner.Color, loser.Writer)
}
