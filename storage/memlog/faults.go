package memlog

import "slices"

// faults contains the faults that a test has requested. It is guarded by Backend.mu.
type faults struct {
	held    bool
	allowed int // number of steps that may still become durable while held is true
	next    error
	written bool
	load    func(entity string, read int) error

	delaysLazy bool
}

// strike makes a step fail if the test has called FailNext.
func (f *faults) strike(st *step) {
	st.err, st.written = f.next, f.written
	f.next = nil
}

// Hold stops steps from becoming durable until Release is called.
func (b *Backend) Hold() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults.held, b.faults.allowed = true, 0
}

// Release lets the next n steps of all shards become durable, in the order in which they were appended. If fewer steps
// are waiting, it also releases steps that are appended later. A negative n ends the Hold.
func (b *Backend) Release(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n < 0 {
		b.faults.held = false
	} else {
		b.faults.allowed += n
	}
	b.work.Signal()
}

// DelayLazy makes lazy steps wait without a time limit, until a later step is not lazy or Log.Hurry is called. Without this call,
// they do not wait at all.
func (b *Backend) DelayLazy() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults.delaysLazy = true
}

// FailNext makes the next Append of any shard fail. The durable callback gets the error after all earlier steps were
// reported. Later steps of the same Log are lost. The argument written decides whether the log contains the failed step
// when the shard is opened again.
func (b *Backend) FailNext(err error, written bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults.next, b.faults.written = err, written
}

// SetCurrent sets the result of Log.Current, as if a leader lost or renewed its lease.
func (b *Backend) SetCurrent(current bool) { b.leaseExpired.Store(!current) }

// OnLoad sets a function that every Load calls before each record and at the end. The function gets the entity and the
// number of records read so far. If it returns an error, the Load fails. It may use the backend and its logs. After
// OnLoad(nil), no function is called.
func (b *Backend) OnLoad(f func(entity string, read int) error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults.load = f
}

// Pending returns the number of appended steps that are not durable.
func (b *Backend) Pending() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.queue)
}

// Crash ends the backend like a crash of the process: records that are not durable are lost, and no callback is called
// any more. It returns the backend after the restart, without faults.
func (b *Backend) Crash() *Backend {
	b.mu.Lock()
	b.closed = true
	b.queue = nil
	b.work.Broadcast()
	b.mu.Unlock()
	b.pump.Wait()
	b.delivering.Lock() // wait for a Sync in another goroutine
	defer b.delivering.Unlock()
	return b.Durable()
}

// Durable returns another backend with the records that a crash would leave. This backend continues unchanged. Durable
// may be called in a durable callback.
func (b *Backend) Durable() *Backend {
	b.mu.Lock()
	defer b.mu.Unlock()
	after := newBackend(b.index, b.manual)
	for id, s := range b.shards {
		after.shards[id] = &shard{id: id, recs: slices.Clone(s.durableRecs()), durable: s.durable, end: s.durable}
	}
	after.start()
	return after
}
