package demo

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// exactlyOnce is the state of the demo's second part: two workers that read orders and write invoices.
type exactlyOnce struct {
	*demo
	dora, emil *worker  // dora dies, emil takes over
	last       identity // dora's identity in her last transaction
	died       time.Time
}

// exactlyOnce lets two workers convert orders to invoices. It kills one worker during a transaction, and then kcoord.
// At the end it checks the invoices.
func (d *demo) exactlyOnce(ctx context.Context) error {
	x := &exactlyOnce{demo: d}
	defer x.stop()
	d.print("\nExactly once: a worker dies during a transaction and returns as a zombie.\n")
	for _, step := range []func(context.Context) error{x.work, x.crash, x.takeOver, x.count, x.zombies} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (x *exactlyOnce) stop() {
	for _, w := range []*worker{x.dora, x.emil} {
		if w != nil {
			w.stop()
		}
	}
}

// work runs the workers until dora dies.
func (x *exactlyOnce) work(ctx context.Context) error {
	x.title("Two workers, dora and emil, write an invoice for each order. Up to %d\n"+
		"    invoices and the offsets of their orders are one transaction.", perWork)
	if _, err := x.admin.CreateTopic(ctx, partitions, 1, nil, output); err != nil {
		return fmt.Errorf("demo: creating the topic: %w", err)
	}
	const doraTimeout, emilTimeout, end = 2 * time.Second, 30 * time.Second, 4
	x.dora = newWorker("dora", x.server.address, doraTimeout, end)
	x.emil = newWorker("emil", x.server.address, emilTimeout, 0)
	select {
	case <-x.dora.dead:
	case <-ctx.Done():
		return fmt.Errorf("demo: the workers make no progress: %w", context.Cause(ctx))
	}
	x.died = time.Now()
	n, last, err := x.dora.state()
	if err != nil {
		return err
	}
	x.last = last
	x.detail("dora died after %d transactions, before she could end the next one.", n)
	x.detail("Its invoices and offsets are written, but not committed.")
	return nil
}

func (x *exactlyOnce) crash(ctx context.Context) error {
	x.title("Kill kcoord with SIGKILL, too, and start it again.")
	x.server.kill()
	took, err := x.server.start(ctx)
	if err != nil {
		return err
	}
	x.detail("It accepted connections after %s.", took)
	return x.connect()
}

// takeOver waits until the offset of every order is committed.
func (x *exactlyOnce) takeOver(ctx context.Context) error {
	x.title("emil takes over dora's partitions.")
	var failed error
	err := until(ctx, func() bool {
		if _, _, failed = x.emil.state(); failed != nil {
			return true
		}
		sum, err := x.committed(ctx)
		return err == nil && sum == x.written
	})
	if err == nil {
		err = failed
	}
	if err != nil {
		return fmt.Errorf("demo: emil does not take over: %w", err)
	}
	_, generation := x.emil.membership()
	if generation <= x.last.generation {
		return fmt.Errorf("demo: emil took over in generation %d, dora was in %d", generation, x.last.generation)
	}
	x.detail("dora's transaction timed out and was aborted. emil got her partitions")
	x.detail("in generation %d, and had finished %s after her death.", generation, time.Since(x.died).Round(100*time.Millisecond))
	return nil
}

func (x *exactlyOnce) committed(ctx context.Context) (sum int64, err error) {
	offsets, err := x.admin.FetchOffsets(ctx, workGroup)
	if err != nil {
		return 0, err
	}
	offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
	return sum, offsets.Error()
}

// count reads the invoices as consumers do, and checks that each order has exactly one.
func (x *exactlyOnce) count(ctx context.Context) error {
	x.title("Read the invoices with isolation level read_committed.")
	ends, err := x.ends(ctx)
	if err != nil {
		return err
	}
	all, err := x.read(ctx, ends, kgo.ReadUncommitted())
	if err != nil {
		return err
	}
	committed, err := x.read(ctx, ends, kgo.ReadCommitted())
	if err != nil {
		return err
	}
	total := 0
	for _, n := range all {
		total += n
	}
	for i := range x.written {
		if n := committed[fmt.Sprintf("invoice for order %d", i)]; n != 1 {
			return fmt.Errorf("demo: order %d has %d invoices", i, n)
		}
	}
	if len(committed) != int(x.written) || total <= len(committed) {
		return fmt.Errorf("demo: %d committed invoices for %d orders, %d invoices in total", len(committed), x.written, total)
	}
	x.detail("Each of the %d orders has one invoice. %d aborted ones are not visible.", x.written, total-len(committed))
	return nil
}

// ends waits until the output topic has no open transaction. Then it returns the end offset of each partition.
func (x *exactlyOnce) ends(ctx context.Context) (ends kadm.ListedOffsets, err error) {
	done := until(ctx, func() bool {
		var stable kadm.ListedOffsets
		if ends, err = x.admin.ListEndOffsets(ctx, output); err != nil {
			return false
		}
		stable, err = x.admin.ListCommittedOffsets(ctx, output)
		for p, end := range ends[output] {
			if s, has := stable.Lookup(output, p); !has || s.Offset != end.Offset || end.Err != nil {
				return false
			}
		}
		return err == nil
	})
	if done != nil {
		return nil, fmt.Errorf("demo: a transaction stays open: %w", done)
	}
	return ends, nil
}

// read consumes the output topic up to the given end offsets, and counts how often each value occurs.
func (x *exactlyOnce) read(ctx context.Context, ends kadm.ListedOffsets, level kgo.IsolationLevel) (map[string]int, error) {
	from, open := map[int32]kgo.Offset{}, map[int32]int64{}
	for p, end := range ends[output] {
		if end.Offset > 0 {
			from[p], open[p] = kgo.NewOffset().At(0), end.Offset
		}
	}
	c, err := kgo.NewClient(kgo.SeedBrokers(x.server.address), kgo.ClientID("reader"), kgo.FetchIsolationLevel(level),
		kgo.KeepControlRecords(), // the last record of a partition may be a control record
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{output: from}))
	if err != nil {
		return nil, fmt.Errorf("demo: %w", err)
	}
	defer c.Close()
	values := map[string]int{}
	for len(open) > 0 {
		fetched := c.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("demo: reading the invoices: %w", err)
		}
		fetched.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				values[string(r.Value)]++
			}
			if r.Offset+1 >= open[r.Partition] {
				delete(open, r.Partition)
			}
		})
	}
	return values, nil
}
