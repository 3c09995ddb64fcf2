// Package telemetry passes the counters, gauges and samples of a node to the
// global instance of github.com/hashicorp/go-metrics.
package telemetry

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-metrics"
)

const (
	// flushPeriod is the minimum time between two flushes to the metrics sink.
	// A call of the sink costs much more than counting, and sinks usually
	// report at longer intervals.
	flushPeriod = time.Second
	// An addition to a counter starts a flush if one is due. To find out, each
	// of the first eagerCounts additions after a flush reads the clock. Later,
	// only one of clockEvery additions reads it, because this takes longer than
	// counting.
	eagerCounts = 32
	clockEvery  = 64
	// maxDrops is the maximum number of counters of discarded items. There is
	// one for each pair of queue and reason. The limit is a guard: a reason
	// that varies must not create metrics without end.
	maxDrops = 128
	// maxPending is the maximum number of samples that wait for a sink that
	// blocks. Further values are dropped. A sink that works takes them long
	// before there are so many.
	maxPending = 1024
)

// Recorder collects the metrics of a node. At most once per second, a separate
// goroutine passes them to the sink, the destination that the program has
// configured in go-metrics. So a sink that blocks does not delay the node.
// Without a sink, Recorder adds up the counters, but discards gauges and
// samples. It is safe for concurrent use. A nil Recorder records nothing.
type Recorder struct {
	unconfigured *metrics.Metrics // the global instance as long as the program has not configured go-metrics

	labels []metrics.Label // without spare capacity, because go-metrics appends to them
	begun  time.Time
	due    atomic.Int64  // when the next flush is due, in nanoseconds since begun
	recent atomic.Uint64 // number of additions to counters since the last flush
	counts [numCounters]total
	rtt    [rttBuckets]atomic.Uint64
	rttSum atomic.Int64

	mu    sync.RWMutex // guards drops, but not the counters in it
	drops map[drop]*total

	flushing chan struct{} // holds one token while a goroutine calls the sink

	pendingMu sync.Mutex
	pending   []sample
	gauges    map[string]sample // the latest value of each gauge
}

// sample is the value of a gauge, or a sample that has not reached the sink yet.
type sample struct {
	emit   func(key []string, v float32, labels []metrics.Label)
	key    []string
	value  float32
	labels []metrics.Label
}

// total is a counter, and the part of it that the sink has received.
type total struct {
	n       atomic.Uint64
	emitted uint64 // used by the goroutine that holds the token of Recorder.flushing
}

// drop identifies a counter of discarded items.
type drop struct{ queue, reason string }

// commonDrops have a counter with the value 0 from the start. If a counter
// appeared only with its first item, Prometheus functions such as rate would
// not count that item.
var commonDrops = []drop{
	{"alive", "queue full"},
	{"messages", "duplicate"},
	{"messages", "queue full"},
	{"packet", "send queue full"},
	{"packet", "write failed"},
	{"label", "label does not match"},
	{"label", "not ours"},
	{"policy", "encrypted message but no keys configured"},
	{"policy", "plaintext message but encryption is required"},
	{"seal", "no installed key decrypts the message"},
}

// New returns a Recorder that adds labels to all metrics. It copies the slice.
func New(labels []metrics.Label) *Recorder {
	r := &Recorder{
		unconfigured: initial,
		labels:       concat(labels),
		begun:        time.Now(),
		drops:        make(map[drop]*total),
		flushing:     make(chan struct{}, 1),
	}
	for _, d := range commonDrops {
		r.drops[d] = new(total)
	}
	return r
}

// initial is the global instance of go-metrics at the start of the program. It
// discards everything. initial is nil if another package has already configured
// go-metrics: the timer granularity is then not 0.
var initial = func() *metrics.Metrics {
	m := metrics.Default()
	if m.TimerGranularity != 0 {
		return nil
	}
	return m
}()

// disabled reports whether the global instance discards all metrics.
func (r *Recorder) disabled() bool { return r == nil || metrics.Default() == r.unconfigured }

// concat returns a new slice with all labels and without spare capacity.
func concat(labels []metrics.Label, more ...metrics.Label) []metrics.Label {
	all := make([]metrics.Label, 0, len(labels)+len(more))
	return append(append(all, labels...), more...)
}

// Drop counts an item that was discarded. queue is the name of the queue or
// protocol layer that has discarded it. The reason is a fixed phrase, because
// it becomes the value of a label. There are counters for 128 pairs of queue
// and reason. Items with further pairs are counted as "other".
func (r *Recorder) Drop(queue, reason string) {
	if r == nil {
		return
	}
	r.dropCounter(drop{queue, reason}).n.Add(1)
	if !r.disabled() {
		r.flushSometimes()
	}
}

// ExpectDrops makes further counters exist from now on, like commonDrops.
func (r *Recorder) ExpectDrops(queue string, reasons ...string) {
	for _, reason := range reasons {
		r.dropCounter(drop{queue, reason})
	}
}

// dropCounter returns the counter of a pair of queue and reason.
func (r *Recorder) dropCounter(d drop) *total {
	r.mu.RLock()
	c := r.drops[d]
	r.mu.RUnlock()
	if c != nil {
		return c
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.drops) >= maxDrops && r.drops[d] == nil {
		d = drop{"other", "other"}
	}
	if r.drops[d] == nil {
		r.drops[d] = new(total)
	}
	return r.drops[d]
}

// count adds n to a counter.
func (r *Recorder) count(c counter, n int) {
	if n <= 0 || r == nil {
		return
	}
	r.counts[c].n.Add(uint64(n))
	if c < numEmitted && !r.disabled() {
		r.flushSometimes()
	}
}

// flushSometimes is called after each addition to a counter. It calls
// flushIfDue, but not each time: see eagerCounts.
func (r *Recorder) flushSometimes() {
	if n := r.recent.Add(1); n <= eagerCounts || n%clockEvery == 0 {
		r.flushIfDue()
	}
}

// gauge records the value of a gauge. label may be nil. Each flush passes all
// gauges to the sink again, because the Prometheus sink of go-metrics removes
// those that were not set for a minute (PrometheusOpts.Expiration).
func (r *Recorder) gauge(key []string, v float32, label *metrics.Label) {
	if r.disabled() {
		return
	}
	id, labels := strings.Join(key, "."), r.labels
	if label != nil {
		id, labels = id+"."+label.Value, concat(labels, *label)
	}
	r.pendingMu.Lock()
	if r.gauges == nil {
		r.gauges = make(map[string]sample)
	}
	r.gauges[id] = sample{metrics.SetGaugeWithLabels, key, v, labels}
	r.pendingMu.Unlock()
	r.flushIfDue()
}

// Refresh passes all gauges to the sink again if the last flush was more than a
// second ago. It must be called at least once per minute.
func (r *Recorder) Refresh() {
	if !r.disabled() {
		r.flushIfDue()
	}
}

// sample records one value of a distribution.
func (r *Recorder) sample(key []string, v float32) {
	if r.disabled() {
		return
	}
	r.record(sample{metrics.AddSampleWithLabels, key, v, r.labels})
}

// duration records a duration in the unit that the sink is configured for.
func (r *Recorder) duration(key []string, d time.Duration) {
	if r.disabled() {
		return
	}
	emit := func(key []string, seconds float32, labels []metrics.Label) {
		begun := time.Now().Add(-time.Duration(float64(seconds) * float64(time.Second)))
		metrics.MeasureSinceWithLabels(key, begun, labels)
	}
	r.record(sample{emit, key, float32(d.Seconds()), r.labels})
}

// record stores a value for the next flush.
func (r *Recorder) record(s sample) {
	r.pendingMu.Lock()
	if len(r.pending) < maxPending {
		r.pending = append(r.pending, s)
	}
	r.pendingMu.Unlock()
	r.flushIfDue()
}

// flushIfDue flushes on another goroutine, unless the last flush is too recent
// or still in progress.
func (r *Recorder) flushIfDue() {
	now, due := int64(time.Since(r.begun)), r.due.Load()
	if now < due || !r.due.CompareAndSwap(due, now+int64(flushPeriod)) {
		return
	}
	select {
	case r.flushing <- struct{}{}:
		go func() {
			defer func() { <-r.flushing }()
			r.emit()
		}()
	default:
	}
}

// Flush passes everything recorded so far to the sink. It returns when the sink
// has received everything, or when done is closed.
func (r *Recorder) Flush(done <-chan struct{}) {
	if r == nil {
		return
	}
	flushed := make(chan struct{})
	go func() {
		defer close(flushed)
		r.flushing <- struct{}{}
		defer func() { <-r.flushing }()
		r.emit()
	}()
	select {
	case <-flushed:
	case <-done:
	}
}

// emit passes all recorded values to the sink. The caller must hold the token
// of r.flushing.
func (r *Recorder) emit() {
	r.recent.Store(0)
	r.pendingMu.Lock()
	pending := slices.AppendSeq(r.pending, maps.Values(r.gauges))
	r.pending = nil
	r.pendingMu.Unlock()
	for _, s := range pending {
		s.emit(s.key, s.value, s.labels)
	}
	for c, key := range counterKeys {
		emitCounter(key, &r.counts[c], r.labels)
	}
	r.mu.RLock()
	drops := make([]drop, 0, len(r.drops))
	for d := range r.drops {
		drops = append(drops, d)
	}
	r.mu.RUnlock()
	for _, d := range drops {
		emitCounter(dropKey, r.dropCounter(d), concat(r.labels,
			metrics.Label{Name: "queue", Value: d.queue}, metrics.Label{Name: "reason", Value: d.reason}))
	}
}

// emitCounter passes the increase since the last call to the sink.
func emitCounter(key []string, c *total, labels []metrics.Label) {
	if n := c.n.Load(); n > c.emitted {
		metrics.IncrCounterWithLabels(key, float32(n-c.emitted), labels)
		c.emitted = n
	}
}
