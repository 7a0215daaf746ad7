// Package logqueue keeps a slow reader of kcoord's log output from blocking kcoord.
//
// While the reader keeps up, Write returns after the line was written, so even a crash loses no line. While the reader pauses,
// lines wait in a bounded queue. They are dropped only if the queue is full and the reader has stalled, or if the write fails.
package logqueue

import (
	"bytes"
	"io"
	"sync"
	"time"

	"github.com/rs/zerolog"
)

const (
	// The queue accepts ordinary lines until it holds maxBytes, and audit lines until it holds maxAuditBytes.
	maxBytes      = 2 << 20
	maxAuditBytes = 8 << 20
	// The reader counts as paused if one write takes pausedAfter, and as stalled if it takes stalledAfter.
	pausedAfter  = 50 * time.Millisecond
	stalledAfter = time.Second
	// maxWait limits how long Write waits for room in a full queue while the reader is slow.
	maxWait = 5 * time.Second
)

// auditField marks an audit line. It cannot occur inside a string value, because JSON escapes quotes.
var auditField = []byte(`"audit":`)

// Queue passes zerolog's lines of JSON to a writer, in their order.
type Queue struct {
	out io.Writer

	mu                sync.Mutex
	changed           sync.Cond
	lines             [][]byte
	size              int       // the total size of lines, in bytes
	added, ended      uint64    // the numbers of lines that have entered and left the queue
	writingSince      time.Time // when the current write began; zero if drain is not running
	dropped, reported Dropped   // reported is the part of dropped that the log has already warned about
}

// Dropped counts dropped lines.
type Dropped struct{ Audit, Other uint64 }

// New returns a queue in front of out.
func New(out io.Writer) *Queue {
	q := &Queue{out: out}
	q.changed.L = &q.mu
	return q
}

// Write takes one line. It never fails.
func (q *Queue) Write(line []byte) (int, error) {
	limit := maxBytes
	if bytes.Contains(line, auditField) {
		limit = maxAuditBytes
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.awaitProgress(func() bool { return q.size < limit }) {
		q.drop(line)
		return len(line), nil
	}
	q.lines, q.size = append(q.lines, bytes.Clone(line)), q.size+len(line)
	q.added++
	if q.writingSince.IsZero() {
		q.writingSince = time.Now()
		go q.drain()
	}
	number := q.added
	q.await(q.writingSince.Add(pausedAfter), func() bool { return q.ended >= number })
	return len(line), nil
}

// Flush waits until all lines are written, or until the timeout.
func (q *Queue) Flush(timeout time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.await(time.Now().Add(timeout), func() bool { return q.writingSince.IsZero() })
}

// Dropped returns how many lines were dropped so far.
func (q *Queue) Dropped() Dropped {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped
}

// awaitProgress waits until a condition holds, and reports whether it does. It gives up when the reader has stalled, or after
// about maxWait. REQUIRES mu.
func (q *Queue) awaitProgress(holds func() bool) bool {
	for began := time.Now(); !q.await(q.writingSince.Add(stalledAfter), holds); {
		if time.Since(q.writingSince) >= stalledAfter || time.Since(began) >= maxWait {
			return false
		}
	}
	return true
}

// await waits for a condition until a deadline, and reports whether it holds. REQUIRES mu.
func (q *Queue) await(deadline time.Time, holds func() bool) bool {
	for !holds() && time.Now().Before(deadline) {
		timer := time.AfterFunc(time.Until(deadline), func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.changed.Broadcast()
		})
		q.changed.Wait()
		timer.Stop()
	}
	return holds()
}

// drop counts a line as dropped. REQUIRES mu.
func (q *Queue) drop(line []byte) {
	if bytes.Contains(line, auditField) {
		q.dropped.Audit++
	} else {
		q.dropped.Other++
	}
}

// drain writes lines until the queue is empty.
func (q *Queue) drain() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.lines) > 0 {
		line := q.lines[0]
		q.lines[0], q.lines = nil, q.lines[1:]
		if !q.write(line) {
			q.drop(line)
		} else if len(q.lines) == 0 && q.dropped != q.reported {
			q.reportDropped()
		}
		q.size -= len(line)
		q.ended++
		q.changed.Broadcast()
	}
	q.lines, q.writingSince = nil, time.Time{}
}

// write writes a line, and reports whether that has succeeded. REQUIRES mu, and releases it during the write.
func (q *Queue) write(line []byte) bool {
	q.writingSince = time.Now()
	q.mu.Unlock()
	defer q.mu.Lock()
	_, err := q.out.Write(line)
	return err == nil
}

// reportDropped writes a warning that no log level hides. REQUIRES mu.
func (q *Queue) reportDropped() {
	var line bytes.Buffer
	log, dropped := zerolog.New(&line), q.dropped
	audit, other := dropped.Audit-q.reported.Audit, dropped.Other-q.reported.Other
	log.Log().Str(zerolog.LevelFieldName, zerolog.LevelWarnValue).Uint64("lines", audit+other).Uint64("auditLines", audit).Timestamp().
		Msg("dropped log lines, because stderr did not accept them: check the program or the disk that takes the log")
	if q.write(line.Bytes()) {
		q.reported = dropped
	}
}

// PrintLast runs a function that prints the last message of the process. It stops waiting if the reader has stalled.
func PrintLast(write func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		write()
	}()
	select {
	case <-done:
	case <-time.After(stalledAfter):
	}
}
