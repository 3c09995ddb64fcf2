package kv

import (
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// Members of different versions exchange these bytes.
func TestFormatsOfList(t *testing.T) {
	for want, got := range map[string]string{
		"\x0a\x00\x00\x00\x00\x01k\x00": string(EncodeCalls(Call{"k", Request{Op: List}})),
		"\x05\x01p\x02pf":               Listing{5, "p", "pf"}.Encode(),
		"\x05\x01n\x00\x01k":            Page{5, "n", []string{"", "k"}}.Encode(),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestPageAnswers(t *testing.T) {
	asked := Listing{Shards: 0b110, From: "m"}
	for name, c := range map[string]struct {
		page Page
		want bool
	}{
		"the last page":     {Page{Shards: 0b110}, true},
		"some shards":       {Page{Shards: 0b010, Next: "n"}, true},
		"no shards":         {Page{}, false},
		"another shard":     {Page{Shards: 0b011}, false},
		"the same page":     {Page{Shards: 0b110, Next: "m"}, false},
		"the previous page": {Page{Shards: 0b110, Next: "a"}, false},
	} {
		if got := c.page.Answers(asked); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

// Replicas differ, so each owner ends its page somewhere else.
func TestMergedPagesListEachKeyOnce(t *testing.T) {
	longtest.ForEachSeed(t, 200, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 0))
		owned, all := make([][]string, 1+r.IntN(4)), []string{""}
		for _, i := range r.Perm(100)[:r.IntN(40)] {
			all = append(all, strconv.Itoa(i))
		}
		slices.Sort(all)
		for _, key := range all {
			owner := r.IntN(len(owned))
			owned[owner] = append(owned[owner], key)
		}
		var listed []string
		for from, isLast := "", false; !isLast; {
			var merged Page
			for _, owner := range r.Perm(len(owned)) {
				part := pageOf(owned[owner], ShardSet(0).With(owner), from, 1+r.IntN(8))
				wantPage(t, part)
				merged.Merge(part)
			}
			if merged.Shards != 1<<len(owned)-1 {
				t.Fatalf("the page covers the shards %b of %d", merged.Shards, len(owned))
			}
			listed, from, isLast = append(listed, merged.Keys...), merged.Next, merged.Next == ""
		}
		if !slices.Equal(listed, all) {
			t.Errorf("got %q, want %q", listed, all)
		}
	})
}

// pageOf returns up to limit of some sorted keys.
func pageOf(keys []string, shards ShardSet, from string, limit int) Page {
	p := Page{Shards: shards}
	for _, key := range keys {
		if key >= from && len(p.Keys) < limit {
			p.Keys = append(p.Keys, key)
		} else if key >= from && p.Next == "" {
			p.Next = key
		}
	}
	return p
}

func TestTruncatedListingIsMalformed(t *testing.T) {
	whole := Listing{math.MaxUint64, "prefix", "from"}.Encode()
	for length := range len(whole) {
		if l, err := DecodeListing(whole[:length]); err == nil {
			t.Errorf("%d of %d bytes are %+v", length, len(whole), l)
		}
	}
}

func FuzzDecodeList(f *testing.F) {
	f.Add("")
	f.Add(Listing{math.MaxUint64, "\xff", "\xff\x00"}.Encode())
	f.Add(Page{1 << 63, "next", []string{"", "key"}}.Encode())
	f.Fuzz(func(t *testing.T, s string) {
		if l, err := DecodeListing(s); err == nil {
			if again, err := DecodeListing(l.Encode()); again != l || err != nil {
				t.Errorf("%+v becomes %+v, %v", l, again, err)
			}
		}
		if p, err := DecodePage(s); err == nil {
			wantPage(t, p)
			new(Page).Merge(p)
		}
	})
}

func wantPage(t *testing.T, p Page) {
	if again, err := DecodePage(p.Encode()); !reflect.DeepEqual(again, p) || err != nil {
		t.Errorf("%+v becomes %+v, %v", p, again, err)
	}
}
