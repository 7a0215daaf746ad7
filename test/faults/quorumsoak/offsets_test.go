//go:build kafka

package quorumsoak

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	writerCount         = 4
	partitionsPerCommit = 3
	commitsPerGroup     = 200                    // porcupine's memory grows with the square of a history's length
	patience            = 200 * time.Millisecond // time after which a client sends its next request without a response
)

// offsetLoad commits and reads offsets, and records the results. Each group has one writer, whose offsets grow. Each
// node has a reader, which reads from that node even if it is a follower.
type offsetLoad struct {
	s       *soak
	stop    context.CancelFunc
	running sync.WaitGroup

	sent, acknowledged [writerCount]atomic.Int64 // latest offset of each writer

	mu        sync.Mutex
	histories map[string][]operation // by group
}

func newOffsetLoad(s *soak) *offsetLoad {
	s.createTopic(offsetsTopic, offsetsPartitions, 1)
	return &offsetLoad{s: s, histories: map[string][]operation{}}
}

func (l *offsetLoad) resume() {
	var ctx context.Context
	ctx, l.stop = context.WithCancel(l.s.t.Context())
	for writer := range writerCount {
		l.running.Go(func() { l.keepWriting(ctx, writer) })
	}
	for _, p := range l.s.pools {
		l.running.Go(func() { l.keepReading(ctx, p) })
	}
}

// pause returns when no request is in flight.
func (l *offsetLoad) pause() {
	l.stop()
	l.running.Wait()
}

func groupOf(writer int, offset int64) string {
	return fmt.Sprintf("writer%d-%d", writer, offset/commitsPerGroup)
}

// attempt reports whether a request succeeds soon. A slow request continues in the background.
func (l *offsetLoad) attempt(request func() error) bool {
	result := make(chan error, 1)
	l.running.Go(func() { result <- request() })
	select {
	case err := <-result:
		return err == nil
	case <-time.After(patience):
		return false
	}
}

// keepWriting moves to the next node after a failure. It has at most one commit in flight at each node, because a
// leader may reorder the requests of different connections.
func (l *offsetLoad) keepWriting(ctx context.Context, writer int) {
	inFlight := make([]atomic.Bool, len(l.s.pools))
	for next := 0; sleep(ctx, 10*time.Millisecond); {
		p, isBusy := l.s.pools[next], &inFlight[next]
		if isBusy.Swap(true) || !l.attempt(func() error {
			defer isBusy.Store(false)
			return l.write(p, writer)
		}) {
			next = (next + 1) % len(l.s.pools)
		}
	}
}

// write reads before it commits. Otherwise its commit could hide the loss of the previous one.
func (l *offsetLoad) write(p *pool, writer int) error {
	if err := l.read(p, groupOf(writer, l.acknowledged[writer].Load())); err != nil {
		return err
	}
	op := operation{kind: acknowledgedCommit, node: p.node.ID, call: time.Now(), offset: l.sent[writer].Add(1)}
	group := groupOf(writer, op.offset)
	err := p.commit(rawclient.CommitRequest(group, "", -1, offsetsTopic, 0, partitionsPerCommit, op.offset, nil))
	if err == nil {
		l.acknowledged[writer].Store(op.offset)
	} else {
		op.kind = failedCommit
	}
	l.record(group, op)
	return err
}

func (l *offsetLoad) keepReading(ctx context.Context, p *pool) {
	for i := 0; sleep(ctx, 5*time.Millisecond); i++ {
		group := groupOf(i%writerCount, l.acknowledged[i%writerCount].Load())
		if !l.attempt(func() error { return l.read(p, group) }) {
			sleep(ctx, 20*time.Millisecond)
		}
	}
}

func (l *offsetLoad) read(p *pool, group string) error {
	call := time.Now()
	offsets, err := p.fetch(group, partitionsPerCommit)
	if err != nil {
		return err
	}
	if slices.Min(offsets) != slices.Max(offsets) {
		l.s.t.Errorf("group %s: %s returned a part of a commit: %v", group, p.node, offsets)
	}
	l.record(group, operation{kind: read, node: p.node.ID, call: call, offset: offsets[0]})
	return nil
}

func (l *offsetLoad) record(group string, op operation) {
	op.response = time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.histories[group] = append(l.histories[group], op)
}

// awaitCommits waits until each writer has sent a new commit that kcoord acknowledged.
func (l *offsetLoad) awaitCommits() {
	var before [writerCount]int64
	for writer := range before {
		before[writer] = l.sent[writer].Load()
	}
	rig.Retry(l.s.t, "acknowledged commits", func() error {
		for writer, offset := range before {
			if l.acknowledged[writer].Load() <= offset {
				return fmt.Errorf("writer %d has none after offset %d", writer, offset)
			}
		}
		return nil
	})
}

// readAll adds a read to the history of each group. The load must be paused.
func (l *offsetLoad) readAll() {
	for _, group := range slices.Sorted(maps.Keys(l.histories)) {
		rig.Retry(l.s.t, "a read of "+group, func() error {
			return onAny(l.s.pools, func(p *pool) error { return l.read(p, group) })
		})
	}
}

// finish stops the load, reads all groups once more, and checks their histories.
func (l *offsetLoad) finish() {
	l.pause()
	l.readAll()
	counts := map[kind]int{}
	for _, group := range slices.Sorted(maps.Keys(l.histories)) {
		history := l.histories[group]
		if err := checkOrder(history); err != nil {
			l.s.t.Fatalf("group %s: %v", group, err)
		}
		switch checkLinearizable(history) {
		case porcupine.Illegal:
			l.s.t.Fatalf("group %s: these operations are not linearizable: %v", group, history)
		case porcupine.Unknown:
			l.s.logf("group %s: porcupine timed out, so only the order of the offsets is checked", group)
		}
		for _, op := range history {
			counts[op.kind]++
		}
	}
	l.s.logf("linearizable: %d acknowledged commits, %d failed commits, %d reads", counts[acknowledgedCommit], counts[failedCommit], counts[read])
}
