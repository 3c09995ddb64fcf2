package main

import (
	"bytes"
	"math/rand/v2"
	"net/netip"
	"testing"
)

// root is the folder of this module.
const root = "../../.."

func TestLoad(t *testing.T) {
	c, err := Load(root)
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Packets) < 300 || len(c.Streams) < 150 {
		t.Errorf("%d packets and %d streams, want at least 300 and 150", len(c.Packets), len(c.Streams))
	}
	if _, err := Load(t.TempDir()); err == nil {
		t.Error("Load succeeded for a folder without vectors")
	}
}

// TestMutate checks that mutations depend only on the seed, do not modify the
// corpus, and change most inputs.
func TestMutate(t *testing.T) {
	c, err := Load(root)
	if err != nil {
		t.Fatal(err)
	}
	random, sameRandom := rand.New(rand.NewPCG(1, 1)), rand.New(rand.NewPCG(1, 1))
	changed := 0
	for i := range 20_000 {
		input := c.Packets[i%len(c.Packets)]
		unmodified := bytes.Clone(input)
		b := mutate(random, input, c.Streams[i%len(c.Streams)])
		if !bytes.Equal(b, mutate(sameRandom, input, c.Streams[i%len(c.Streams)])) {
			t.Fatal("the same seed gave different inputs")
		}
		if !bytes.Equal(input, unmodified) || len(b) > maxInput {
			t.Fatalf("the corpus was modified, or the input has %d bytes", len(b))
		}
		if !bytes.Equal(b, input) {
			changed++
		}
	}
	if changed < 10_000 {
		t.Errorf("%d of 20,000 inputs were mutated, want at least 10,000", changed)
	}
}

func TestOnlyLoopbackTargets(t *testing.T) {
	if _, err := Send(t.Context(), new(Corpus), Options{Target: netip.MustParseAddrPort("192.0.2.1:7946")}); err == nil {
		t.Error("an address outside of loopback was accepted")
	}
}
