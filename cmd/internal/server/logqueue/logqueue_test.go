package logqueue

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// reader keeps the lines for which take succeeds.
type reader struct {
	take  func(number int) error
	lines []string
}

func (r *reader) Write(line []byte) (int, error) {
	if err := r.take(len(r.lines)); err != nil {
		return 0, err
	}
	r.lines = append(r.lines, string(line))
	return len(line), nil
}

const lineBytes = 64 << 10

func write(q *Queue, field string, count int) (lines []string) {
	for i := range count {
		lines = append(lines, fmt.Sprintf("%-*s", lineBytes, fmt.Sprintf(`{%q:%d}`, field, i)))
		q.Write([]byte(lines[i]))
	}
	return lines
}

func TestLinesAreWrittenAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &reader{take: func(int) error { time.Sleep(time.Millisecond); return nil }}
		if lines := write(New(r), "n", 3); !slices.Equal(r.lines, lines) {
			t.Error("a crash would lose lines")
		}
	})
}

func TestBurstWaitsForReaderThatPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &reader{take: func(n int) error {
			if n%10 == 0 {
				time.Sleep(stalledAfter / 2)
			}
			return nil
		}}
		q := New(r)
		lines := write(q, "n", 3*maxBytes/lineBytes)
		q.Flush(time.Minute)
		if !slices.Equal(r.lines, lines) {
			t.Errorf("%d of %d lines, or a wrong order", len(r.lines), len(lines))
		}
	})
}

func TestStalledReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume := make(chan error)
		r := &reader{take: func(int) error { return <-resume }}
		q, began := New(r), time.Now()
		const others, audits = maxBytes / lineBytes, (maxAuditBytes - maxBytes) / lineBytes
		kept := slices.Concat(write(q, "n", others+5)[:others], write(q, "audit", audits+2)[:audits])
		q.Flush(time.Minute)
		if time.Since(began) != stalledAfter+time.Minute || q.Dropped() != (Dropped{Audit: 2, Other: 5}) {
			t.Errorf("waited %v, and dropped %+v", time.Since(began), q.Dropped())
		}
		close(resume)
		synctest.Wait()
		last := len(r.lines) - 1
		if !slices.Equal(r.lines[:last], kept) || !strings.Contains(r.lines[last], `"lines":7,"auditLines":2`) {
			t.Errorf("%d of %d lines, and then %.200s", last, len(kept), r.lines[last])
		}
	})
}

func TestFailedWritesAreReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var err error = syscall.EPIPE
		r := &reader{take: func(int) error { return err }}
		q := New(r)
		write(q, "n", 3)
		err = nil
		write(q, "n", 2)
		if len(r.lines) != 3 || !strings.Contains(r.lines[1], `"lines":3,`) {
			t.Errorf("%.100q", r.lines)
		}
	})
}

func TestFlushWaitsForStalledReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &reader{take: func(int) error { time.Sleep(2 * stalledAfter); return nil }}
		q := New(r)
		lines := write(q, "audit", 2)
		q.Flush(time.Minute)
		if !slices.Equal(r.lines, lines) {
			t.Error("the exit would lose lines")
		}
	})
}
