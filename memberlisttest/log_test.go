package memberlisttest_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/memberlisttest"
)

func TestDebugMessagesOnlyOnRequest(t *testing.T) {
	for value, wantDebug := range map[string]bool{"": false, "0": false, "1": true} {
		t.Setenv("MEMBERLIST_DEBUG", value)
		var failed failedTest
		synctest.Test(t, func(t *testing.T) {
			failed.TB = t
			network := memberlisttest.NewNetwork(&failed)
			startMembers(t, network, "a", "b", "c")
			network.Partition([]string{"c"})
			time.Sleep(time.Minute)
		})
		lines := strings.Count(failed.logged, "\n")
		if strings.Contains(failed.logged, "[DEBUG]") != wantDebug || !strings.Contains(failed.logged, "member=c") || !wantDebug && lines > 60 {
			t.Errorf("with MEMBERLIST_DEBUG=%s, the log has these %d lines:\n%s", value, lines, failed.logged)
		}
	}
}

func TestInvalidDebugIsReported(t *testing.T) {
	t.Setenv("MEMBERLIST_DEBUG", "all")
	failed := &failedTest{TB: t}
	memberlisttest.NewNetwork(failed)
	if want := `MEMBERLIST_DEBUG is "all"`; !strings.Contains(failed.logged, want) {
		t.Errorf("got %q, want %q", failed.logged, want)
	}
}
