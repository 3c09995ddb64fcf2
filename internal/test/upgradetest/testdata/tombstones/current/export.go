// Package current is examples/delegate. TestTombstonesOfDelegate adds its files.
package current

import (
	"net/http"

	"github.com/memberlist/memberlist"
)

// TTL is the lifetime of tombstones in this test.
const TTL = minTombstoneTTL

func init() { tombstoneTTL = TTL }

// Start creates a member, and returns its HTTP API.
func Start(conf *memberlist.Config) (http.Handler, *memberlist.Memberlist, error) {
	s, list, err := start(conf, "")
	return s.handler(), list, err
}
