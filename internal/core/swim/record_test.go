package swim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

const testReconcileTimeout = 2 * time.Hour

func newRecords() (rs *records, add func(name string) *record) {
	rs = &records{byName: make(map[string]*record), reconcileTimeout: testReconcileTimeout}
	random := rand.New(rand.NewPCG(1, 2))
	return rs, func(name string) *record { return rs.update(&Identity{Name: name}, 1, 0, random) }
}

func TestRecordsLastWhileTheyAreNeeded(t *testing.T) {
	const always = time.Duration(never)
	for name, c := range map[string]struct {
		set   func(*records, *record)
		lasts time.Duration
	}{
		"failed":          {func(rs *records, r *record) { rs.setFailed(r, true, 0) }, testReconcileTimeout},
		"removed":         {func(_ *records, r *record) { r.removed = true }, removalTime},
		"false alarm":     {func(_ *records, r *record) { r.alarm = instant(alarmTime) }, alarmTime},
		"rejected rival":  {func(_ *records, r *record) { r.rival, r.back = &rival{rejected: true}, instant(backTime) }, backTime},
		"undecided rival": {func(_ *records, r *record) { r.rival = new(rival) }, always},
		"running test":    {func(_ *records, r *record) { r.test = new(returnTest) }, always},
	} {
		rs, add := newRecords()
		c.set(rs, add("b"))
		if rs.dropExpired(instant(c.lasts - 1)); rs.find("b") == nil {
			t.Errorf("%s: the record is dropped before %v", name, c.lasts)
		}
		if rs.dropExpired(instant(c.lasts)); c.lasts != always && (rs.find("b") != nil || rs.failed != 0) {
			t.Errorf("%s: the record outlasts %v", name, c.lasts)
		}
	}
}

// The record is still needed, but the member is no longer pinged.
func TestSearchEndsBeforeItsRecord(t *testing.T) {
	rs, add := newRecords()
	r := add("b")
	rs.setFailed(r, true, 0)
	r.alarm = never
	if rs.dropExpired(instant(testReconcileTimeout)); r.failed || rs.failed != 0 || rs.find("b") != r {
		t.Errorf("%d members have failed; the record is %+v", rs.failed, rs.find("b"))
	}
}

func TestRecordsAreLimited(t *testing.T) {
	rs, add := newRecords()
	for i := range maxRecords + 3 {
		r := add(fmt.Sprint(i))
		rs.setFailed(r, true, 0)
	}
	if len(rs.list) != maxRecords || len(rs.byName) != maxRecords || rs.failed != maxRecords {
		t.Errorf("%d records with %d names and %d failures, want %d", len(rs.list), len(rs.byName), rs.failed, maxRecords)
	}
}

func TestFailuresAreCountedOnce(t *testing.T) {
	rs, add := newRecords()
	b, long, nameless := add("b"), add(strings.Repeat("x", maxRecordedName+1)), add("")
	for i, step := range []struct {
		r      *record
		failed bool
		want   int
	}{{b, true, 1}, {b, true, 1}, {long, true, 1}, {nameless, true, 1}, {long, false, 1}, {b, false, 0}, {b, false, 0}} {
		if rs.setFailed(step.r, step.failed, 0); rs.failed != step.want || len(rs.list) != 1 {
			t.Fatalf("step %d: %d failures in %d records, want %d in 1", i, rs.failed, len(rs.list), step.want)
		}
	}
}
