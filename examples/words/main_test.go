package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

func TestDelegate(t *testing.T) {
	memberlisttest.TestDelegate(t, func(t *testing.T, conf *memberlist.Config) memberlisttest.Replica {
		s := new(set)
		conf.Label, conf.Delegate, conf.Outbox = "words", s, &s.outbox
		list, err := memberlist.Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		write := func(r *rand.Rand) error { return s.write(fmt.Sprint(r.IntN(1000))) }
		read := func() string { return fmt.Sprint(slices.Sorted(strings.FieldsSeq(string(s.LocalState(false))))) }
		return memberlisttest.Replica{List: list, Write: write, Read: read}
	}, memberlisttest.WithSeed(1))
}
