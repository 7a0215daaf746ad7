package demo

import (
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A ledger stores which offsets the members have consumed, which ones they have sent in commits, and which ones were
// acknowledged. It can also hold back the members' commits.
type ledger struct {
	mu       sync.Mutex
	seen     [partitions]map[int64]int // number of times that each offset was consumed
	sent     [partitions]int64
	acked    [partitions]int64
	commits  int // number of acknowledged commits
	inFlight int
	open     chan struct{} // the channel is closed while commits are allowed
}

// newLedger returns a ledger that holds back all commits until its method release is called.
func newLedger() *ledger {
	l := &ledger{open: make(chan struct{})}
	for i := range l.seen {
		l.seen[i] = map[int64]int{}
	}
	return l
}

func (l *ledger) consumed(records []*kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range records {
		l.seen[r.Partition][r.Offset]++
	}
}

// send must be called before a commit is sent. The method complete must be called when the result of the commit is
// known.
func (l *ledger) send(records []*kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inFlight++
	for _, r := range records {
		l.sent[r.Partition] = max(l.sent[r.Partition], r.Offset+1)
	}
}

func (l *ledger) complete(records []*kgo.Record, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inFlight--
	if err != nil {
		return
	}
	l.commits++
	for _, r := range records {
		l.acked[r.Partition] = max(l.acked[r.Partition], r.Offset+1)
	}
}

// waitOpen waits until commits are allowed. It returns false if ctx ends first.
func (l *ledger) waitOpen(ctx context.Context) bool {
	l.mu.Lock()
	open := l.open
	l.mu.Unlock()
	select {
	case <-open:
		return true
	case <-ctx.Done():
		return false
	}
}

func (l *ledger) hold() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = make(chan struct{})
}

func (l *ledger) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.open)
}

func (l *ledger) counts() (commits, inFlight int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.commits, l.inFlight
}

// positions returns the acknowledged and the sent offset of each partition.
func (l *ledger) positions() (acked, sent [partitions]int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acked, l.sent
}

// allCommitted reports whether the offsets of all records are acknowledged.
func (l *ledger) allCommitted(records int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	var sum int64
	for _, n := range l.acked {
		sum += n
	}
	return sum >= records
}

// checkOnce returns an error unless every record was consumed exactly once.
func (l *ledger) checkOnce(records int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var total int64
	for p, offsets := range l.seen {
		for offset, times := range offsets {
			if times != 1 {
				return fmt.Errorf("demo: the record at offset %d of partition %d was consumed %d times", offset, p, times)
			}
			total++
		}
	}
	if total != records {
		return fmt.Errorf("demo: %d records were written and %d consumed", records, total)
	}
	return nil
}
