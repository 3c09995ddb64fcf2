package stream

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/task"
)

func TestAnnouncedDataGetsHalfOfTheMemory(t *testing.T) {
	quota := &task.Quota{Limit: 100}
	a, b := &conn{quota: quota}, &conn{quota: quota}
	if !a.reserveAhead(30) || b.reserveAhead(21) || !b.reserveAhead(20) {
		t.Error("want that two streams together can reserve 50 of 100 bytes, and no more")
	}
	a.releaseMemory()
	if b.releaseMemory(); quota.Held() != 0 {
		t.Errorf("%d bytes stay reserved", quota.Held())
	}
}

func TestOnlyAnAnswerWithoutFeaturesIgnoresThem(t *testing.T) {
	var s Server
	unknown, ours, reference := peerNumber(0), peerNumber(1), peerNumber(2)
	s.features.set(ours, wire.FeatureAck, time.Now())
	s.features.setNone(reference, 1, time.Now())
	if u, o, r := s.IgnoresFeatures(unknown), s.IgnoresFeatures(ours), s.IgnoresFeatures(reference); u || o || !r {
		t.Errorf("an unknown node: %v, one with features: %v, one without: %v", u, o, r)
	}
}
