package logging

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// asyncHandler writes records on another goroutine, so that a writer that
// blocks does not delay the caller.
type asyncHandler struct {
	slog.Handler // writes the records
	queue        *queue
}

func newAsyncHandler(h slog.Handler) *asyncHandler { return &asyncHandler{h, new(queue)} }

// Handle queues a record. It never blocks.
func (h *asyncHandler) Handle(_ context.Context, r slog.Record) error {
	h.queue.put(queuedRecord{h.Handler, r.Clone()})
	return nil
}

// WithAttrs returns a handler that uses the same queue.
func (h *asyncHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &asyncHandler{h.Handler.WithAttrs(attrs), h.queue}
}

// WithGroup returns a handler that uses the same queue.
func (h *asyncHandler) WithGroup(name string) slog.Handler {
	return &asyncHandler{h.Handler.WithGroup(name), h.queue}
}

// Flush waits until the records logged so far have been written, or until the
// given channel is closed. l must have been returned by New.
func Flush(l *slog.Logger, done <-chan struct{}) {
	h, ok := l.Handler().(*asyncHandler)
	if !ok {
		return
	}
	h.queue.mu.Lock()
	idle := h.queue.idle
	h.queue.mu.Unlock()
	if idle == nil { // all records have been written
		return
	}
	select {
	case <-idle:
	case <-done:
	}
}

// briefFlush is enough for a writer that works to write a few lines, and hardly
// delays the caller if the writer blocks.
const briefFlush = 100 * time.Millisecond

// FlushBriefly is Flush for calls after which a program may exit without
// Shutdown. It waits for briefFlush at most, or until ctx is done.
func FlushBriefly(ctx context.Context, l *slog.Logger) {
	ctx, cancel := context.WithTimeout(ctx, briefFlush)
	defer cancel()
	Flush(l, ctx.Done())
}

// maxQueued is the maximum number of records that wait for the writer. Records
// caused by the network are rate-limited, so only a writer that blocks fills
// the queue.
const maxQueued = 1024

// queue holds records in order. One goroutine writes them; it ends when the
// queue is empty. While the queue is full, new records are dropped and counted.
type queue struct {
	mu      sync.Mutex // no other lock is taken while it is held
	records []queuedRecord
	dropped int
	idle    chan struct{} // closed when all records are written; nil if no goroutine writes
}

// queuedRecord is a record and the handler that writes it.
type queuedRecord struct {
	handler slog.Handler
	record  slog.Record
}

// put queues a record and starts the writing goroutine if necessary.
func (q *queue) put(e queuedRecord) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.records) >= maxQueued {
		q.dropped++
		return
	}
	q.records = append(q.records, e)
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.write()
	}
}

// write writes records until the queue is empty.
func (q *queue) write() {
	for batch := q.take(); batch != nil; batch = q.take() {
		for _, e := range batch {
			_ = e.handler.Handle(context.Background(), e.record) // an error cannot be reported anywhere
		}
	}
}

// take removes and returns all records. If there are none, it returns nil. The
// calling goroutine must then end, because put starts a new one.
func (q *queue) take() []queuedRecord {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch := q.records
	q.records = nil
	switch {
	case len(batch) == 0:
		close(q.idle)
		q.idle = nil
		return nil
	case q.dropped > 0:
		r := slog.NewRecord(time.Now(), slog.LevelWarn, "log records were dropped: the writer is too slow", 0)
		r.AddAttrs(slog.Int("dropped", q.dropped))
		batch = append(batch, queuedRecord{batch[0].handler, r})
		q.dropped = 0
	}
	return batch
}
