// Package inspect gives tests and package memberlisttest the parts of a running
// node, without a name in the API. Some promises cannot be seen from outside,
// such as that a stream releases its memory.
package inspect

import (
	"log/slog"

	"github.com/memberlist/memberlist/internal/core/bulk"
	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/join"
	"github.com/memberlist/memberlist/internal/core/packet"
	"github.com/memberlist/memberlist/internal/core/statesync"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/tap"
	"github.com/memberlist/memberlist/internal/util/telemetry"
)

// Parts are parts of a node. C is memberlist.Config.
type Parts[C any] struct {
	Config   *C // with defaults
	Engine   *engine.Engine
	Packets  *packet.Endpoint
	Streams  *stream.Server
	Syncer   *statesync.Syncer
	Bulk     *bulk.Broadcaster // nil if large broadcasts are disabled
	Resolver *join.Resolver
	Tap      *tap.Tap
	Metrics  *telemetry.Recorder
	Log      *slog.Logger
}

// Handle is embedded in a node. It adds no exported field or method to it.
type Handle[C any] struct{ parts Parts[C] }

// NewHandle returns the Handle of a node with the given parts.
func NewHandle[C any](parts Parts[C]) Handle[C] { return Handle[C]{parts} }

func (h *Handle[C]) inspect() Parts[C] { return h.parts }

// Node returns the parts of a node that embeds a Handle.
func Node[C any](node interface{ inspect() Parts[C] }) Parts[C] { return node.inspect() }
