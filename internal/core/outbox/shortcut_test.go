package outbox

import (
	"slices"
	"strconv"
	"testing"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// receiversIn returns the zone and the receivers of each member, given the sizes of the
// zones. A member is its place on the ring.
func receiversIn(sizes []int) (zones []string, receivers [][]int) {
	var all []swim.Seat
	for zone, size := range sizes {
		for range size {
			zones = append(zones, strconv.Itoa(zone))
			all = append(all, swim.Seat{Identity: &swim.Identity{Name: strconv.Itoa(len(all))}, Zone: strconv.Itoa(zone)})
		}
	}
	receivers = make([][]int, len(all))
	for i := range all {
		for _, r := range chooseReceivers(swim.Ring{Zone: zones[i], Seats: slices.Concat(all[i+1:], all[:i])}, nil) {
			place, _ := strconv.Atoi(r.peer.Name)
			receivers[i] = append(receivers[i], place)
		}
	}
	return zones, receivers
}

// reached returns how many members a message reaches while one is lost.
func reached(receivers [][]int, writer, lost int) int {
	got := []int{writer}
	for i := 0; i < len(got); i++ {
		for _, r := range receivers[got[i]] {
			if r != lost && !slices.Contains(got, r) {
				got = append(got, r)
			}
		}
	}
	return len(got)
}

func TestNoMemberIsNeededInAnyZones(t *testing.T) {
	const largest = 6
	layouts := [][]int{{2, 2, 2, 2, 2, 2}, {2, 17, 2, 3}, {10, 10, 10}}
	for i := range largest * (largest + 1) * (largest + 1) {
		sizes := []int{1 + i%largest, i / largest % (largest + 1), i / largest / (largest + 1)}
		layouts = append(layouts, sizes)
	}
	for _, sizes := range layouts {
		_, receivers := receiversIn(sizes)
		for writer := range receivers {
			for lost := range receivers {
				if got := reached(receivers, writer, lost); lost != writer && got != len(receivers)-1 {
					t.Fatalf("in zones of %v without member %d, a write of %d reaches %d: the receivers are %v", sizes, lost, writer, got, receivers)
				}
			}
		}
	}
}

func TestTwoCopiesEnterEachZone(t *testing.T) {
	for _, sizes := range [][]int{{2, 2}, {3, 3, 3}, {4, 5}, {2, 17, 2, 3}, {10, 10, 10}} {
		zones, receivers := receiversIn(sizes)
		copies := make(map[string]int)
		for from := range receivers {
			for _, to := range receivers[from] {
				if zones[to] != zones[from] {
					copies[zones[to]]++
				}
			}
		}
		for _, zone := range slices.Compact(zones) {
			if copies[zone] != 2 {
				t.Errorf("in zones of %v, %d copies enter zone %s", sizes, copies[zone], zone)
			}
		}
	}
}
