package status_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/status"
)

// The map in this test has more entries than the page shows, a value that is
// too long to be shown completely, and one with HTML. Messages of a topic must
// not be shown.
func TestSharedData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := cluster.New(testbed.Network(t).Config("a"), cluster.Options{})
		prices := cluster.OpenMap[string](node, "prices")
		load := cluster.OpenMemberMap[float64](node, "load")
		events := cluster.OpenTopic[string](node, "events")
		if err := node.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		err := errors.Join(prices.Put("page", maliciousText), prices.Put("long", strings.Repeat("ü", 500)), load.Set(0.5), events.Publish("secret"))
		for i := range 200 {
			err = errors.Join(err, prices.Put(fmt.Sprintf("z%03d", i), ""))
		}
		if err != nil {
			t.Fatal(err)
		}
		w := get(status.Handler(node.Memberlist(), status.SharedData(node)...), "/debug/members/json", "")
		var got struct {
			Sections []struct {
				Name string
				Rows []struct {
					Kind, Name, Map, Key, Value, Writer, Written string
					Keys, Bytes                                  int
					Version                                      uint64
				}
			}
		}
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || len(got.Sections) != 2 {
			t.Fatalf("%v: %s", err, w.Body)
		}
		var spaces []string
		for _, r := range got.Sections[0].Rows {
			spaces = append(spaces, fmt.Sprint(r.Kind, " ", r.Name, " ", r.Keys))
		}
		if text := strings.Join(spaces, ", "); text != "map prices 202, member map load 1, topic events 1" {
			t.Errorf("maps and topics: %s", text)
		}
		rows := got.Sections[1].Rows // 100 entries of the map prices, and one of the member map load
		if len(rows) != 101 || rows[0].Key != "long" || rows[0].Bytes != 1000 || rows[0].Value != strings.Repeat("ü", 80)+"…" ||
			rows[1].Writer != "a" || rows[1].Version == 0 || rows[100].Map != "load" || rows[100].Value != "0.5" {
			t.Errorf("%d entries: %+v", len(rows), rows)
		}
		if rows[1].Written != "as a default" || rows[100].Written != time.Unix(946684800, 0).Format("2006-01-02 15:04:05.000 MST") {
			t.Errorf("the value of a lone member was written %q, and its own value %q", rows[1].Written, rows[100].Written)
		}
		if strings.ContainsAny(w.Body.String(), "<>\x1b") || strings.Contains(w.Body.String(), "secret") {
			t.Error("HTML or control characters are not escaped, or a message is shown")
		}
	})
}
