package wait

import (
	"context"
	"sync"
)

// The type parameters in this file stand for the types of package storage, which this layer cannot import.

// Durable tells when the records of one open log are durable.
type Durable[Offset ~int64] struct {
	changed chan struct{}

	mu  sync.Mutex
	end Offset // the offset after the last durable record
	err error  // the first failure; later reports do not count
}

// NewDurable returns a Durable for one call of storage.Backend.Open.
func NewDurable[Offset ~int64]() *Durable[Offset] {
	return &Durable[Offset]{changed: make(chan struct{}, 1)}
}

// Report is the callback for storage.Backend.Open. It does not block.
func (d *Durable[Offset]) Report(end Offset, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err != nil {
		return
	}
	d.err = err
	if err == nil {
		d.end = end
	}
	Signal(d.changed)
}

// Await waits until the log has reported that all records below the offset end are durable. After that report, Await returns nil
// even if the log then fails, for example because this node loses the leadership. If Await returns an error, the records may or
// may not be written. Only one goroutine may wait at a time.
//
// The log stops reporting when its shard is opened again, or when the backend is closed. If that can happen during Await, pass a
// ctx that ends. Otherwise Await may wait forever.
func (d *Durable[Offset]) Await(ctx context.Context, end Offset) error {
	for {
		d.mu.Lock()
		reported, err := d.end, d.err
		d.mu.Unlock()
		if reported >= end {
			return nil
		}
		if err != nil {
			return err
		}
		select {
		case <-d.changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// appender is the part of storage.Log that Store needs.
type appender[Offset, Record any] interface {
	End() Offset
	Append([]Record) error
}

// Store appends records to a log and waits until they are durable. Each element of steps is one call of Append, and must not be
// empty. Store is for logs that have no state machine. For the argument open, pass the method Open of a storage.Backend. Store
// opens the log on each call, because opening recovers the log after a failed write.
func Store[Shard, Record any, Offset ~int64, Log appender[Offset, Record]](
	ctx context.Context, open func(Shard, func(Offset, error)) (Log, error), shard Shard, steps ...[]Record,
) error {
	durable := NewDurable[Offset]()
	log, err := open(shard, durable.Report)
	if err != nil || len(steps) == 0 {
		return err
	}
	end := log.End() // read before the appends, because a failed write lowers log.End()
	for _, step := range steps {
		if err := log.Append(step); err != nil {
			return err
		}
		end += Offset(len(step))
	}
	return durable.Await(ctx, end)
}
