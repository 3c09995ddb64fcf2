// Package old is examples/delegate of 0.12.0. TestTombstonesOfDelegate adds its files.
package old

import (
	"net/http"

	"github.com/memberlist/memberlist"
)

// Start creates a member, and returns its HTTP API.
func Start(conf *memberlist.Config) (http.Handler, *memberlist.Memberlist, error) {
	s, list, err := start(conf, "")
	return s.handler(), list, err
}
