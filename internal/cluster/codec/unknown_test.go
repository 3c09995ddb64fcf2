package codec_test

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/codec"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

type (
	item struct {
		Name  string
		Count int `json:",omitempty"`
	}
	order struct {
		Note    string          `json:",omitempty"`
		Count   int             `json:",omitempty"`
		Open    bool            `json:",omitempty"`
		Changed time.Time       `json:",omitzero"`
		Best    item            `json:",omitzero"`
		Gift    *item           `json:",omitempty"`
		Items   []item          `json:",omitempty"`
		Boxes   [][]item        `json:",omitempty"`
		ByID    map[string]item `json:",omitempty"`
		Server  *config         `json:",omitempty"`
	}
)

// update changes a stored value as Map.Update does.
func update[T any](t testing.TB, stored string, change func(*T)) string {
	t.Helper()
	v := new(T)
	isWhole := codec.UnmarshalWhole(v, stored)
	if !isWhole {
		v = new(T)
		if err := codec.Unmarshal(v, stored); err != nil {
			t.Fatal(err)
		}
	}
	change(v)
	updated, err := codec.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	if isWhole {
		return updated
	}
	return codec.KeepUnknown(reflect.TypeFor[T](), stored, updated)
}

func TestUnknownFields(t *testing.T) {
	const cart = `{"Items":[{"Name":"a","Count":1,"X":1},{"Name":"b","Count":1,"X":2}]}`
	count := func(o *order) { o.Count++ }
	for _, c := range []struct {
		what, stored string
		change       func(*order)
		want         string
	}{
		{"exact values", `{ "X" : 18446744073709551617, "Y\n":[1.0, {"b":null,"a":"\u00e9"}] }`, count, `{"Count":1,"X":18446744073709551617,"Y\n":[1.0,{"b":null,"a":"\u00e9"}]}`},
		{"a cleared field", `{"Note":"a","X":1}`, func(o *order) { o.Note = "" }, `{"X":1}`},
		{"another spelling", `{"note":"a","gift":{"name":"b","X":1}}`, func(o *order) { o.Note = "" }, `{"Gift":{"Name":"b","X":1}}`},
		{"a pointer", `{"Gift":{"Name":"a","X":1}}`, func(o *order) { o.Gift.Name = "b" }, `{"Gift":{"Name":"b","X":1}}`},
		{"a cleared pointer", `{"Gift":{"X":1}}`, func(o *order) { o.Gift = nil }, `{}`},
		{"an omitted struct", `{"Best":{"X":1}}`, count, `{"Count":1,"Best":{"X":1}}`},
		{"an omitted struct that is set", `{"Best":{"X":1}}`, func(o *order) { o.Best.Name = "a" }, `{"Best":{"Name":"a","X":1}}`},
		{"a map", `{"ByID":{"a":{"X":1},"b":{"X":2}}}`, func(o *order) { delete(o.ByID, "a"); o.ByID["b"] = item{Name: "n"} }, `{"ByID":{"b":{"Name":"n","X":2}}}`},
		{"moved elements", cart, func(o *order) { slices.Reverse(o.Items) }, `{"Items":[{"Name":"b","Count":1,"X":2},{"Name":"a","Count":1,"X":1}]}`},
		{"a changed and moved element", cart, func(o *order) { o.Items = []item{{"b", 2}} }, `{"Items":[{"Name":"b","Count":2,"X":2}]}`},
		{"a replaced element", `{"Items":[{"Name":"a","Count":1,"X":1}]}`, func(o *order) { o.Items[0].Name = "c" }, `{"Items":[{"Name":"c","Count":1}]}`},
		{"equal elements", `{"Items":[{"Name":"a","X":1},{"Name":"a","X":2}]}`, func(o *order) { o.Items[0].Name = "c" }, `{"Items":[{"Name":"c"},{"Name":"a","X":2}]}`},
		{"nested arrays", `{"Boxes":[[{"Name":"a","X":1}]]}`, func(o *order) { o.Boxes[0][0].Count++ }, `{"Boxes":[[{"Name":"a","Count":1,"X":1}]]}`},
		{"an own decoder", `{"Server":{"Host":"a","Retries":1,"X":1}}`, count, `{"Count":1,"Server":{"Host":"a","Retries":1,"X":1}}`},
		{"a former name", `{"Server":{"Server":"A","X":1},"Y":2}`, func(o *order) { o.Server.Host = "" }, `{"Server":{"Host":"","Retries":3,"X":1},"Y":2}`},
		{"a field that is being renamed", `{"Note":"a","Comment":"a","X":"b"}`, func(o *order) { o.Note = "c" }, `{"Note":"c","X":"b"}`},
		{
			"values that are equal by chance", `{"Count":1,"Open":true,"Changed":"2027-01-05T09:00:00Z","X":1,"Y":true,"Z":"2027-01-05T09:00:00Z"}`,
			func(o *order) { *o = order{} }, `{"X":1,"Y":true,"Z":"2027-01-05T09:00:00Z"}`,
		},
	} {
		if got := update(t, c.stored, c.change); got != c.want {
			t.Errorf("%s: %s becomes\n%s, want\n%s", c.what, c.stored, got, c.want)
		}
	}
}

func TestNoElementGetsUnknownFieldsOfAnother(t *testing.T) {
	type line struct {
		Count        int
		Name, Status string
	}
	const stored = `[{"Count":1,"Name":"a","Status":"sent","X":1},{"Count":2,"Name":"b","Status":"open","X":2}]`
	for what, c := range map[string]struct {
		result []line
		want   []int // of X; 0: none
	}{
		"one count becomes that of another": {[]line{{2, "a", "sent"}, {3, "b", "open"}}, []int{1, 2}},
		"the same, beside a removal":        {[]line{{2, "a", "sent"}}, []int{0}},
		"a new element has an old status":   {[]line{{1, "a", "sent"}, {3, "c", "open"}}, []int{1, 0}},
	} {
		var got []struct{ X int }
		updated := update(t, stored, func(lines *[]line) { *lines = c.result })
		err := json.Unmarshal([]byte(updated), &got)
		if err != nil || !slices.EqualFunc(got, c.want, func(e struct{ X int }, x int) bool { return e.X == x }) {
			t.Errorf("%s: the value becomes %s", what, updated)
		}
	}
}

func TestUnknownFieldsInStreamedValue(t *testing.T) {
	if got := update(t, `{"Name":"a","X":1}`, func(s *streamed[item]) { s.v.Count++ }); got != `{"Name":"a","Count":1,"X":1}` {
		t.Errorf("the value becomes %s", got)
	}
}

// counted counts how often it is encoded.
type counted int

var encodings int

func (counted) MarshalJSON() ([]byte, error) { encodings++; return []byte("0"), nil }

func TestKnownFieldsAreOnlyDecoded(t *testing.T) {
	var v struct {
		N     counted
		At    time.Time
		Raw   json.RawMessage
		Any   any
		Items map[string][]item
	}
	before := encodings
	isWhole := codec.UnmarshalWhole(&v, `{"At":"2027-01-05T09:00:00Z","Raw":{"X":1},"Any":{"X":1},"Items":{"X":[{"name":"a"}]}}`)
	if !isWhole || encodings != before || v.Items["X"][0].Name != "a" {
		t.Errorf("UnmarshalWhole returns %v and %+v, after %d encodings", isWhole, v, encodings-before)
	}
}

// An old and a new version of a program make the same random changes of a list.
func TestOldVersionUpdatesLikeNewOne(t *testing.T) {
	type newItem struct {
		item
		Size int
	}
	for r, run := longtest.Rand(t), 0; run < longtest.Pick(300, 10_000); run++ {
		var want, got []newItem
		for i := range 1 + r.IntN(6) {
			want = append(want, newItem{item{strings.Repeat("a", i+1), r.IntN(3)}, r.IntN(3)})
		}
		stored, _ := json.Marshal(want)
		seed := r.Uint64()
		want = changeList(seed, want, func(i *newItem) *item { return &i.item })
		updated := update(t, string(stored), func(list *[]item) { *list = changeList(seed, *list, func(i *item) *item { return i }) })
		if err := json.Unmarshal([]byte(updated), &got); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s becomes %s, want %v", stored, updated, want)
		}
	}
}

// changeList adds, removes, changes and swaps elements.
func changeList[T any](seed uint64, list []T, itemOf func(*T) *item) []T {
	r := rand.New(rand.NewPCG(seed, 0))
	for step := range 4 {
		list = append(list, *new(T))
		itemOf(&list[len(list)-1]).Name = strings.Repeat("n", step+1)
		i, k := r.IntN(len(list)), r.IntN(len(list))
		itemOf(&list[i]).Count += r.IntN(2)
		list[i], list[k] = list[k], list[i]
		list = slices.Delete(list, k, k+r.IntN(2))
	}
	return list
}

// Whatever is stored, the update's own type reads what the update has returned.
func FuzzKeepUnknown(f *testing.F) {
	f.Add(`{"note":"a","Items":[{"Name":"a","X":[1]},null],"Server":{"Server":"b"},"X":"\ud800"}`, `{"Items":[{"Name":"a","Count":2}],"Server":{}}`)
	f.Add(`{"Note":"a","Note":"","NOTE":"b","Best":{"X":1},"Best":{"Name":"a"},"Boxes":[[],[{}]]}`, `{"Boxes":[[{}]]}`)
	f.Add(`{"X":[1,}`, `{}`)
	f.Fuzz(func(t *testing.T, stored, result string) {
		var v, want, got order
		if codec.Unmarshal(&v, result) != nil {
			return
		}
		updated, err := codec.Marshal(&v)
		if err != nil || codec.Unmarshal(&want, updated) != nil {
			return
		}
		merged := codec.KeepUnknown(reflect.TypeFor[order](), stored, updated)
		err = codec.Unmarshal(&got, merged)
		wantJSON, _ := json.Marshal(want)
		if gotJSON, _ := json.Marshal(got); err != nil || string(gotJSON) != string(wantJSON) {
			t.Errorf("%s becomes %s, %v", updated, merged, err)
		}
	})
}
