package status_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/status"
)

// agreement returns the fields of /compare that say whether all members agree.
func agreement(t *testing.T, h http.Handler) string {
	var c struct {
		Agree          bool
		Silent, Failed []string
	}
	if err := json.Unmarshal(get(h, "/compare", "").Body.Bytes(), &c); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%+v", c)
}

func TestAgreementNeedsAllMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.New(t)
		h := status.Handler(network.Create(network.Config("a")))
		start := func(name string) *memberlist.Memberlist {
			m := network.Create(network.Config(name))
			network.Join(m, "a")
			return m
		}
		want := func(when string, after time.Duration, h http.Handler, text string) {
			t.Helper()
			time.Sleep(after)
			if got := agreement(t, h); got != text {
				t.Errorf("%s: got %s, want %s", when, got, text)
			}
		}
		start("b")
		start("c")
		gone := start("gone")
		if err := errors.Join(gone.Leave(time.Second), gone.Shutdown()); err != nil {
			t.Fatal(err)
		}
		want("after a leave", time.Second, h, "{Agree:true Silent:[] Failed:[]}")
		network.Partition([]string{"c"})
		want("as a partition begins", 0, h, "{Agree:false Silent:[c] Failed:[]}")
		want("in the partition", 2*time.Second, h, "{Agree:false Silent:[] Failed:[c]}")
		want("on a new member", time.Second, status.Handler(start("d")), "{Agree:false Silent:[] Failed:[c]}")
		network.Heal()
		want("after the partition", 20*time.Second, h, "{Agree:true Silent:[] Failed:[]}")
	})
}
