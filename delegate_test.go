package memberlist_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

func TestExampleDelegateKeepsMembersInSync(t *testing.T) {
	const keys = 20
	memberlisttest.TestDelegate(t, func(t *testing.T, conf *memberlist.Config) memberlisttest.Replica {
		s := &store{entries: make(map[string]entry)}
		conf.Delegate, conf.Outbox = s, &s.outbox
		list, err := memberlist.Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		write := func(r *rand.Rand) error { return s.Set(fmt.Sprint(r.IntN(keys)), fmt.Sprint(r.IntN(1000))) }
		read := func() (text string) {
			for key := range keys {
				text += fmt.Sprintf("%d=%s ", key, s.Get(fmt.Sprint(key)))
			}
			return text
		}
		return memberlisttest.Replica{List: list, Write: write, Read: read}
	}, memberlisttest.WithSeed(longtest.Seed(t)))
}
