package main

import (
	"os"
	"testing"
)

// TestMain gives the in-memory networks the same random faults in each run, unless
// MEMBERLIST_SEED asks for others.
func TestMain(m *testing.M) {
	if os.Getenv("MEMBERLIST_SEED") == "" {
		os.Setenv("MEMBERLIST_SEED", "1")
	}
	m.Run()
}
