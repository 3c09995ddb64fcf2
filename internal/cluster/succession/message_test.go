package succession

import (
	"encoding/json"
	"testing"
)

// Members of the last release read these fields, and data directories have them.
func TestFormatIsStable(t *testing.T) {
	const standing = `"has":1,"needs":2,"runs":true,"from":[{"name":"a","dir":3}],"removed":["a"]`
	r := Report{Has: 1, Needs: 2, Runs: true, From: []Identity{{"a", 3}}, Removed: []string{"a"}, IsLive: true, HasAllMaps: true}
	for want, value := range map[string]any{
		`{` + standing + `}`: r.Standing,
		`{"shards":"s","process":5,"report":{` + standing + `,"live":true,"all":true},"next":4}`: Request{"s", 5, r, 4},
		`{"report":{},"drains":true,"writes":true,"fetches":true}`:                               Answer{Report{}, true, true, true},
		`{"h":1,"n":2,"a":["a"]}`: Generation{1, 2, []string{"a"}},
	} {
		if got, err := json.Marshal(value); string(got) != want {
			t.Errorf("%T is %s (%v), want %s", value, got, err, want)
		}
	}
}
