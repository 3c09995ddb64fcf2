package peers

import (
	"fmt"
	"testing"
	"time"
)

// Members that never return must not fill the memory.
func TestOnlyLatestDeparturesAreKept(t *testing.T) {
	const excess = 100
	s := NewDepartures(time.Second)
	for i := range maxDepartures + excess {
		s.Add(&Peer{Name: fmt.Sprint(i)}, time.Duration(i)*time.Second, 1)
	}
	s.Trim()
	for i := range maxDepartures + excess {
		if kept := s.ByName[fmt.Sprint(i)] != nil; kept != (i >= excess) {
			t.Fatalf("departure %d of %d is kept: %v", i, maxDepartures+excess, kept)
		}
	}
}
