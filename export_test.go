package memberlist

import (
	"sync"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// What the tests of this folder need besides the API and package nodetest.

func NetTransportOf(m *Memberlist) *NetTransport { return m.transport.(*NetTransport) }
func KeysInUse(m *Memberlist) []*wire.Key        { return m.packets.Keys() }
func MonitorsAddress(m *Memberlist) bool         { return m.address != nil }
func NumGoroutines(m *Memberlist) int            { return m.loops.Active() }
func NumIterations(m *Memberlist) int            { return *m.list.readers }

// ResetNilQueueWarning lets a nil queue warn again.
func ResetNilQueueWarning() { nilQueueWarning = sync.Once{} }
