package codec_test

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/codec"
)

// optional has a null of its own.
type optional struct{ sql.NullInt64 }

func (o optional) MarshalJSON() ([]byte, error) {
	if !o.Valid {
		return []byte("null"), nil
	}
	return json.Marshal(o.Int64)
}

func (o *optional) UnmarshalJSON(data []byte) error {
	o.Valid = string(data) != "null"
	return json.Unmarshal(data, &o.Int64)
}

type rollout struct {
	User
	Percent  int `json:"percent,omitempty"`
	At       time.Time
	Limit    *int     `json:",omitempty"`
	Optional optional `json:",omitzero"`
	Steps    []money  `json:",omitempty"`
	Zones    map[string]int
	Pair     [2]int
	Config   config
	Computed computed
	Any      any
	Raw      json.RawMessage
	Local    string `json:"-"`
}

func TestCheckInput(t *testing.T) {
	for input, want := range map[string]string{
		`{}`: "",
		`{"ID":"u7","PERCENT":5,"Steps":[{"cents":1}],"Zones":{"a":0}}`:                  "",
		`{"percent":0,"Steps":[]}`:                                                       "",
		`{"Limit":null,"Optional":null,"Steps":null,"Zones":null,"Any":null,"Raw":null}`: "",
		`{"Any":{"a":[null]},"Raw":{"b":null}}`:                                          "",
		`{"Config":{"Server":"a former name","Retries":0},"Computed":{"Length":3}}`:      "",
		`{"precent":75}`:                     "precent: the type has no such field",
		`{"precent":0}`:                      "precent: the type has no such field",
		`{"Local":"a"}`:                      "Local: the type has no such field",
		`{"Steps":[{"Cents":1},{"Cent":1}]}`: "Steps[1].Cent: the type has no such field",
		`{"Config":{"Retrys":1}}`:            "Config.Retrys: the type has no such field",
		`null`:                               "the type has no null",
		`{"Percent":null}`:                   "Percent: the type has no null",
		`{"ID":null}`:                        "ID: the type has no null",
		`{"At":null}`:                        "At: the type has no null",
		`{"Steps":[null]}`:                   "Steps[0]: the type has no null",
		`{"Zones":{"a":null}}`:               "Zones.a: the type has no null",
		`{"Config":{"Retries":null}}`:        "Config.Retries: the type has no null",
		`{"Pair":[1,2,3]}`:                   "Pair: the list has 3 elements",
		`{"percent":"5"}`:                    "json: cannot unmarshal",
	} {
		err := codec.CheckInput(reflect.TypeFor[rollout](), input)
		if (err == nil) != (want == "") || !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", input, err, want)
		}
	}
}

func FuzzCheckInput(f *testing.F) {
	f.Add(`{"ID":"u7","Steps":[{"Cents":1}],"Config":{"Owner":{"ID":"a"}},"Any":[1e3,null],"Raw":{"a":"\ud800"}}`)
	f.Fuzz(func(t *testing.T, input string) {
		// Marshal and CheckInput return a panic of their own code as an error, too.
		errs := []error{codec.CheckInput(reflect.TypeFor[rollout](), input), marshal[any](json.RawMessage(input))}
		if v := new(rollout); codec.Unmarshal(v, input) == nil {
			errs = append(errs, marshal(v))
		}
		if text := fmt.Sprint(errs); strings.Contains(text, "the type panics") && !strings.Contains(input, "panics") {
			t.Error(text)
		}
	})
}
