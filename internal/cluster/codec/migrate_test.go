package codec_test

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/memberlist/memberlist/internal/cluster/codec"
)

type (
	reading struct {
		Degrees int64    `json:"°C"`
		Name    string   `json:"नाम,omitempty"`
		Next    *reading `json:"next€,omitempty"`
	}
	// misleading has a field whose tag is the former name of another one.
	misleading struct {
		Price int `json:"€,omitempty"`
		Cents int `json:"Price"`
	}
)

// wantDecoded decodes stored, and then what Marshal makes of the result.
func wantDecoded[T any](t *testing.T, stored string, want T) {
	t.Helper()
	current, err := codec.Marshal(&want)
	if err != nil {
		t.Errorf("%+v: %v", want, err)
	}
	for _, data := range []string{stored, current} {
		var got T
		if err := codec.Unmarshal(&got, data); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s gives %+v, %v; want %+v", data, got, err, want)
		}
	}
}

func TestFieldsWhoseTagGo126IgnoredAreRead(t *testing.T) {
	const stored = `{"Degrees":9007199254740993,"Name":"roof","Next":{"Degrees":7}}`
	r := reading{1<<53 + 1, "roof", &reading{Degrees: 7}}
	wantDecoded(t, stored, r)
	wantDecoded(t, stored, struct{ reading }{r})
	wantDecoded(t, `{"Field":[null,`+stored+`]}`, in([]*reading{nil, &r}))
	wantDecoded(t, `{"Degrees":[`+stored+`]}`, map[string][1]reading{"Degrees": {r}})
	wantDecoded(t, `{"Owner":"ann"}`, struct {
		Owner string `json:"owner's"` //lint:ignore SA5008 a malformed name is the subject
	}{"ann"})
}

func TestMigrationChangesNothingElse(t *testing.T) {
	wantDecoded(t, `{"Price":5}`, misleading{Cents: 5})
	wantDecoded(t, `{"Degrees":1,"°C":2}`, reading{Degrees: 2})
	wantDecoded(t, `{"°C":2,"Raw":{"b":1,"a":2}}`, struct {
		reading
		Raw json.RawMessage
	}{reading{Degrees: 2}, json.RawMessage(`{"b":1,"a":2}`)})
	for _, data := range []string{`{"Degrees":1} x`, `{"Degrees":"hot"}`, `[]`, ``} {
		if err := codec.Unmarshal(new(reading), data); err == nil {
			t.Errorf("%q is decoded", data)
		}
	}
}

func TestCurrentValuesAreNotMigrated(t *testing.T) {
	type plainReading struct {
		Degrees int64 `json:"C"`
	}
	allocs := func(p any, data string) float64 {
		return testing.AllocsPerRun(100, func() { _ = codec.Unmarshal(p, data) })
	}
	if odd, plain := allocs(new(reading), `{"°C":2}`), allocs(new(plainReading), `{"C":2}`); odd > plain+2 {
		t.Errorf("decoding takes %v allocations, and %v with a plain tag", odd, plain)
	}
}
