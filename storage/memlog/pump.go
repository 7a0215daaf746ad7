package memlog

import "slices"

// run is the goroutine that New starts. It makes steps durable and reports them.
func (b *Backend) run() {
	for {
		b.mu.Lock()
		for !b.closed && !b.ready() {
			b.work.Wait()
		}
		closed := b.closed
		b.mu.Unlock()
		if closed {
			return
		}
		b.deliver()
	}
}

// ready reports whether a step may become durable now. REQUIRES: b.mu held.
func (b *Backend) ready() bool {
	isDue := slices.ContainsFunc(b.queue, func(st step) bool { return !st.waits || !b.faults.delaysLazy })
	return isDue && (!b.faults.held || b.faults.allowed > 0)
}

// Sync makes all appended steps durable, unless Hold prevents it, and calls the callbacks before it returns. Only a
// Backend that was created by NewManual needs this call.
func (b *Backend) Sync() { b.deliver() }

// deliver makes the queued steps durable one after the other, and calls the log's callback after each.
func (b *Backend) deliver() {
	b.delivering.Lock()
	defer b.delivering.Unlock()
	for {
		b.mu.Lock()
		if b.closed || !b.ready() {
			b.mu.Unlock()
			return
		}
		st := b.queue[0]
		b.queue = b.queue[1:]
		if b.faults.held {
			b.faults.allowed--
		}
		b.settle(st)
		if st.err != nil {
			st.end = 0
			b.drop(st.log)
		}
		b.mu.Unlock()
		if st.confirmed != nil && st.err == nil {
			st.confirmed()
		} else {
			st.log.durable(st.end, st.err)
		}
	}
}

// settle makes a step durable. If the step fails without being written, it removes the step's records. REQUIRES: b.mu
// held.
func (b *Backend) settle(st step) {
	s := st.log.shard
	if st.log.failed != nil {
		return // this step is lost, because an earlier step has failed
	}
	if st.err == nil || st.written {
		s.durable = max(s.durable, st.end)
	}
	if st.err != nil {
		st.log.failed = st.err
		s.recs = slices.Clone(s.durableRecs())
		s.end = s.durable
	}
}

// drop removes all later steps of a log after one has failed. REQUIRES: b.mu held.
func (b *Backend) drop(l *Log) {
	b.queue = slices.DeleteFunc(b.queue, func(st step) bool { return st.log == l })
}
