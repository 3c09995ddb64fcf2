package cluster

import (
	"reflect"
	"testing"
	"time"
)

// In a rolling deploy, an old process updates the value of a new one.
func TestUpdateKeepsUnknownFields(t *testing.T) {
	t.Parallel()
	type oldItem struct {
		Name  string
		Count int
	}
	type oldUser struct {
		Logins int
		Cart   []oldItem
	}
	type newItem struct {
		Name, Size string
		Count      int
	}
	type newUser struct {
		Logins, Strikes int
		Cart            []newItem
	}
	run(t, 2, func(t *testing.T, c *testCluster) {
		older, newer := OpenMap[oldUser](c.nodes[0], "users"), OpenMap[newUser](c.nodes[1], "users")
		check := func(err error, want newUser) {
			t.Helper()
			time.Sleep(time.Second)
			if got, _ := newer.Get("ann"); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("the write returns %v, and the value is %+v, want %+v", err, got, want)
			}
		}
		first := newUser{1, 1, []newItem{{"shirt", "XL", 1}}}
		check(newer.Put("ann", first), first)
		check(older.Update("ann", func(u oldUser, _ bool) (oldUser, error) {
			u.Logins++
			u.Cart = append([]oldItem{{"tea", 1}}, u.Cart...)
			return u, nil
		}), newUser{2, 1, []newItem{{"tea", "", 1}, {"shirt", "XL", 1}}})
		check(older.Put("ann", oldUser{Logins: 3}), newUser{Logins: 3})
	})
}

// Text and bytes are not merged, even if they are JSON.
func TestUpdateReplacesText(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		m := OpenMap[string](c.nodes[0], "texts")
		for _, text := range []string{`{"a":1}`, `{"b":2}`} {
			err := m.Update("k", func(string, bool) (string, error) { return text, nil })
			if got, _ := m.Get("k"); err != nil || got != text {
				t.Errorf("Update returns %v, and the value is %s, want %s", err, got, text)
			}
		}
	})
}
