package everyday

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

// Keys come and go, while few are live at any time.
func TestTombstones(t *testing.T) {
	small := cluster.Options{MaxBytes: 256 << 10} // for the tombstones of 22 minutes
	forgetful := cluster.Options{MaxBytes: small.MaxBytes / 2, TombstoneTTL: 5 * time.Minute}
	run(t, row{
		name: "jobs, rolling deploy", short: true,
		service: &records{}, pods: 3, rate: 10,
		during: rollingDeploy,
		others: limits{p99: 10 * ms}, bytes: 4 * kB, heap: mB,
	}, row{
		name:    "jobs, churn beyond TombstoneTTL",
		service: &records{}, pods: 3, rate: 1, options: forgetful,
		during: wait(20 * time.Minute),
		others: limits{p99: 10 * ms}, bytes: 4 * kB, heap: mB,
	}, row{
		name:    "jobs, churn beyond MaxBytes",
		service: &records{}, pods: 3, rate: 1, options: small,
		during: wait(30 * time.Minute),
		others: limits{p99: 10 * ms}, bytes: 4 * kB, heap: mB,
	}, row{
		name:    "sessions, logouts",
		service: &records{ttl: time.Minute}, pods: 3, rate: 1,
		during: wait(20 * time.Minute),
		others: limits{p99: 10 * ms}, bytes: 4 * kB, heap: 320 * kB,
	}, row{
		name:    "sessions, expiry",
		service: &records{ttl: time.Minute, abandoned: true}, pods: 3, rate: 1,
		during: wait(20 * time.Minute),
		others: limits{p99: 10 * ms}, bytes: 4 * kB, heap: 320 * kB,
	}, row{
		name:    "sessions, expiry after a crash",
		service: &records{ttl: time.Minute, abandoned: true}, pods: 4, rate: 1,
		before: inOrder(crash("w3"), wait(time.Minute)), during: wait(20 * time.Minute),
		others: limits{p99: 10 * ms}, bytes: 4 * kB, heap: 320 * kB,
	}, row{
		name:    "sessions, expiry while short jobs join",
		service: &records{ttl: time.Minute, abandoned: true}, pods: 3, rate: 1,
		during: shortJobs,
		others: limits{p99: 10 * ms}, bytes: 4 * kB, heap: 320 * kB,
	})
}

// shortJobs lets a process join for a few seconds, once a minute.
func shortJobs(f *fleet) {
	for i := range 20 {
		p := f.start(fmt.Sprint("job", i))
		time.Sleep(5 * time.Second)
		f.stop(p)
		time.Sleep(55 * time.Second)
	}
}
