package format

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
)

func TestRetention(t *testing.T) {
	w := Recorder{Now: time.Hour, Running: time.Hour}
	want := Retention{Horizon: -time.Minute, Holders: []Holder{{"a", entries.Never, false}, {"b", time.Second, true}}, Unreachable: []string{"b"}}
	want.Closed = map[string]string{"a": "abcd\xff\xff\xff\xff", "none": "", "most": strings.Repeat("abcd", MaxListed)}
	want.Replicas = slices.Repeat([]string{"a"}, MaxListed+1)
	plain := w.Origin(Age{Origin: 7}, 0, nil, Annotation{})
	extended := w.AppendRetention(plain, want)
	var r Restorer
	for _, record := range [][]byte{extended, plain} {
		if err := r.Add(record); err != nil || !reflect.DeepEqual(r.Retention, &want) {
			t.Errorf("got %+v and %v, want %+v", r.Retention, err, want)
		}
	}

	// The record can be read like that of a map.
	in := newReader(extended[len(w.header(originID, 0)):])
	r.addChanges(originID, 0, in)
	if got := r.Maps[originID].Entries; in.Failed() || len(got) != 1 || got[""] == nil {
		t.Errorf("read as a map, it has %v; invalid: %v", got, in.Failed())
	}
}
