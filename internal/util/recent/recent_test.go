package recent

import (
	"slices"
	"testing"
)

func TestOldestKeysAreForgotten(t *testing.T) {
	const limit = 3
	var m Map[int, int]
	for key := range 1000 {
		if !m.Add(key, -key, limit) || m.Add(key, 0, limit) {
			t.Fatalf("%d must be new exactly once", key)
		}
	}
	var got []int
	for key, value := range m.All {
		got = append(got, key, value)
	}
	if want := []int{997, -997, 998, -998, 999, -999}; !slices.Equal(got, want) {
		t.Errorf("keys and values %v, want %v", got, want)
	}
	if len(m.values) != limit || cap(m.order) > 4*limit {
		t.Errorf("memory for %d values and %d keys is kept", len(m.values), cap(m.order))
	}
	m.RemoveOldest()
	if _, ok := m.Get(997); ok {
		t.Error("the removed key is found")
	}
	if key, value := m.Oldest(); key != 998 || value != -998 || m.Len() != 2 {
		t.Errorf("the oldest of %d keys is %d, with the value %d", m.Len(), key, value)
	}
}
