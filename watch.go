package memberlist

import "github.com/memberlist/memberlist/internal/swim"

// WatchableTransport is a Transport on which members may keep idle streams to
// each other, to notice a crash sooner: see Config.DisableFastCrashDetection.
// The Transport of package tcptransport is one. With other custom transports
// there are no such streams, because a transport may limit or share them.
//
// The packets of a custom transport may take the same path as its streams. So
// the signs of a crash only begin a suspicion, which the member can refute.
type WatchableTransport interface {
	Transport

	// AllowsWatches reports whether a few streams may stay idle for minutes,
	// and end at once if the process at their other end does. Create calls it
	// once.
	AllowsWatches() bool
}

// watchMode returns how a node uses watch streams. overUDP is true if its
// packets have a path of their own.
func watchMode(conf *Config, transport Transport, overUDP bool) swim.WatchMode {
	custom, declared := transport.(WatchableTransport)
	switch {
	case conf.DisableFastCrashDetection, declared && !custom.AllowsWatches():
		return swim.NoWatches
	case overUDP:
		return swim.WatchToDeclare
	case declared:
		return swim.WatchToSuspect
	}
	return swim.NoWatches
}

// applyWatches opens and ends the watch streams that a step of the protocol has
// requested.
func (m *Memberlist) applyWatches(out *swim.Output) {
	if out.Goodbye {
		m.streams.SayGoodbye()
	}
	for _, seq := range out.Unwatches {
		m.streams.Unwatch(seq)
	}
	for _, w := range out.Watches {
		m.loops.Go(func() { m.streams.RunWatch(w) })
	}
}
