package main

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestSlowLinks runs the rows with limited bandwidth in virtual time.
func TestSlowLinks(t *testing.T) {
	variants := []slowCase{
		{2, 2 * time.Second, 128, 1_300},
		{2, 100 * time.Millisecond, 5000, 1_000},
		{2, 500 * time.Millisecond, 400, 1_000},
		{2, 500 * time.Millisecond, 64, 2_000},
		{10, 200 * time.Millisecond, 200, 5_000},
		{2, 500 * time.Millisecond, 8, 1_000_000},
		{50, 100 * time.Millisecond, 150, 1_000_000},
	}
	for _, c := range longtest.Pick(slowCases[1:2], append(variants, slowCases...)) {
		t.Run(strings.Join(c.row().key, ","), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ours, theirs, err := c.compare()
				if err := errors.Join(err, ours.err, theirs.err); err != nil {
					t.Errorf("%d queries have failed: %v", ours.failed, err)
				}
				t.Logf("%.2f queries per second, net/http %.2f", ours.rate(), theirs.rate())
				if ours.rate() < 0.8*theirs.rate() {
					t.Error("queries have less than 0.8 of the rate of net/http")
				}
			})
		})
	}
}
