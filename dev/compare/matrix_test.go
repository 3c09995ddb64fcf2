package compare

import (
	"fmt"
	"slices"
	"testing"
)

// combination is a combination of settings for a mixed cluster.
type combination struct {
	security      string // plain, aes128, aes256, rotation (of keys), enable-encryption (in a running cluster)
	label         bool
	compression   string // on, off, mixed
	protocol      int    // 1 to 5
	packetSize    int
	ipv6          bool
	streamPings   bool
	namesRequired bool // Config.RequireNodeNames
}

// settingValues lists the values of each setting, in the order of the fields of
// combination. Below, a row is a combination in the form of eight indexes, one
// into each of these lists.
var settingValues = [][]any{
	{"plain", "aes128", "aes256", "rotation", "enable-encryption"},
	{false, true},
	{"on", "off", "mixed"},
	{1, 2, 3, 4, 5},
	{512, 1400, 8000},
	{false, true},
	{true, false},
	{false, true},
}

// possible reports whether the combination can be tested on one host. Nodes
// with protocol version 1 must all use the same port, so each needs its own
// address. IPv6 has only one loopback address.
func (c combination) possible() bool { return c.protocol != 1 || !c.ipv6 }

func (c combination) String() string {
	family, pings, names, label := "v4", "streampings", "anyname", "nolabel"
	if c.ipv6 {
		family = "v6"
	}
	if !c.streamPings {
		pings = "nostreampings"
	}
	if c.namesRequired {
		names = "names"
	}
	if c.label {
		label = "label"
	}
	return fmt.Sprintf("%s,%s,compression-%s,protocol-%d,%d,%s,%s,%s",
		c.security, label, c.compression, c.protocol, c.packetSize, family, pings, names)
}

// value identifies settingValues[setting][index].
type value struct{ setting, index int }

// singles returns the values in a row, each as a pair with itself.
func singles(row []int) (all [][2]value) {
	for i := range row {
		all = append(all, [2]value{{i, row[i]}, {i, row[i]}})
	}
	return all
}

// pairs returns all pairs of values that the given row contains.
func pairs(row []int) (all [][2]value) {
	for i := range row {
		for j := i + 1; j < len(row); j++ {
			all = append(all, [2]value{{i, row[i]}, {j, row[j]}})
		}
	}
	return all
}

// allRows returns all possible combinations as rows.
func allRows() (rows [][]int) {
	row := make([]int, len(settingValues))
	for {
		if combinationAt(row).possible() {
			rows = append(rows, slices.Clone(row))
		}
		// Advance to the next row: increase the last index. If it has
		// reached the number of values, reset it to 0 and increase the
		// index before it.
		i := len(row) - 1
		for ; i >= 0; i-- {
			row[i]++
			if row[i] < len(settingValues[i]) {
				break
			}
			row[i] = 0
		}
		if i < 0 {
			return rows
		}
	}
}

// combinationAt converts a row to a combination.
func combinationAt(row []int) combination {
	v := make([]any, len(row))
	for i, index := range row {
		v[i] = settingValues[i][index]
	}
	return combination{
		security: v[0].(string), label: v[1].(bool), compression: v[2].(string), protocol: v[3].(int),
		packetSize: v[4].(int), ipv6: v[5].(bool), streamPings: v[6].(bool), namesRequired: v[7].(bool),
	}
}

// cover selects a few rows that together contain the same pairs as all rows.
// The function pairsOf, which is pairs or singles, returns the pairs in a row.
// In each step, cover selects the row with most of the pairs that are still
// missing.
func cover(rows [][]int, pairsOf func(row []int) [][2]value) (chosen [][]int) {
	missing := make(map[[2]value]bool)
	for _, row := range rows {
		for _, p := range pairsOf(row) {
			missing[p] = true
		}
	}
	for len(missing) > 0 {
		var best []int
		most := 0
		for _, row := range rows {
			found := 0
			for _, p := range pairsOf(row) {
				if missing[p] {
					found++
				}
			}
			if found > most {
				best, most = row, found
			}
		}
		for _, p := range pairsOf(best) {
			delete(missing, p)
		}
		chosen = append(chosen, best)
	}
	return chosen
}

// matrix returns two sets of combinations to test. The combinations in allPairs
// contain every possible pair of values of two settings. The smaller set
// allValues contains every value of each setting.
func matrix() (allPairs, allValues []combination) {
	rows := cover(allRows(), pairs)
	for _, row := range rows {
		allPairs = append(allPairs, combinationAt(row))
	}
	for _, row := range cover(rows, singles) {
		allValues = append(allValues, combinationAt(row))
	}
	return allPairs, allValues
}

// TestMatrixContainsAllPairs checks that the selected combinations contain
// every possible pair of values, and that they are few.
func TestMatrixContainsAllPairs(t *testing.T) {
	allPairs, allValues := matrix()
	if len(allPairs) > 40 || len(allValues) > 6 {
		t.Errorf("%d combinations and %d in the small set, want at most 40 and 6", len(allPairs), len(allValues))
	}
	possible, selected := make(map[string]bool), make(map[string]bool)
	addPairs := func(c combination, set map[string]bool) {
		values := []any{c.security, c.label, c.compression, c.protocol, c.packetSize, c.ipv6, c.streamPings, c.namesRequired}
		for i, v := range values {
			for j, w := range values[:i] {
				set[fmt.Sprint(i, v, j, w)] = true
			}
		}
	}
	for _, row := range allRows() {
		addPairs(combinationAt(row), possible)
	}
	for _, c := range allPairs {
		addPairs(c, selected)
	}
	for pair := range possible {
		if !selected[pair] {
			t.Errorf("no combination contains the pair %s", pair)
		}
	}
	t.Logf("%d combinations, %d in the small set, %d pairs", len(allPairs), len(allValues), len(possible))
}
