package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	group      = "billing"
	topic      = "orders"
	partitions = 6
	batchBytes = 1 << 10          // small, so that members read from all their partitions in turn
	limit      = 60 * time.Second // time limit for the whole demo; only a demo that hangs reaches it
)

var memberNames = []string{"anna", "ben", "carla"}

// Run runs the demo with a kcoord executable. It returns an error if a check fails.
func Run(ctx context.Context, kcoord string, out io.Writer) (err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	folder, err := os.MkdirTemp("", "kcoord-demo-")
	if err != nil {
		return fmt.Errorf("demo: creating a temporary folder: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(folder)) }()
	d := &demo{out: out, began: time.Now(), server: &server{executable: kcoord, folder: folder}}
	defer d.server.kill()
	defer d.close()

	for _, step := range []func(context.Context) error{
		d.watch, d.start, d.fill, d.join, d.consume, d.crash, d.restart, d.compare, d.resume, d.show, d.undo, d.exactlyOnce, d.downgrade,
	} {
		if err := step(ctx); err != nil {
			if ctx.Err() != nil {
				err = context.Cause(ctx)
			}
			return d.server.explain(err)
		}
	}
	d.print("\nEverything shown was checked. It took %s.", time.Since(d.began).Round(100*time.Millisecond))
	return nil
}

// demo is the state of one run.
type demo struct {
	out    io.Writer
	began  time.Time
	step   int
	server *server

	client  *kgo.Client
	admin   *kadm.Client
	written int64 // number of records that were written and acknowledged
	ledger  *ledger
	members []*member
}

func (d *demo) print(format string, args ...any) { fmt.Fprintf(d.out, format+"\n", args...) }

// title prints the heading of the next step. The method detail prints the results below it.
func (d *demo) title(format string, args ...any) {
	d.step++
	fmt.Fprintf(d.out, "%d. %s\n", d.step, fmt.Sprintf(format, args...))
}

func (d *demo) detail(format string, args ...any) {
	fmt.Fprintf(d.out, "   %s\n", fmt.Sprintf(format, args...))
}

func (d *demo) start(ctx context.Context) error {
	d.print("\nCoordinate: a consumer group commits offsets while its coordinator is killed.\n")
	d.title("Start kcoord with its embedded broker (kcoord dev).")
	took, err := d.server.start(ctx)
	if err != nil {
		return err
	}
	d.detail("It accepted connections on %s after %s. Its folder is %s.", d.server.address, took, d.server.folder)
	return d.connect()
}

// connect creates the demo's own client, which does not belong to the group.
func (d *demo) connect() (err error) {
	if d.client != nil {
		d.client.Close()
	}
	d.client, err = kgo.NewClient(kgo.SeedBrokers(d.server.address), kgo.ClientID("demo"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(batchBytes))
	if err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	d.admin = kadm.NewClient(d.client)
	return nil
}

func (d *demo) fill(ctx context.Context) error {
	d.title("Create the topic %s with %d partitions and write records.", topic, partitions)
	if _, err := d.admin.CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
		return fmt.Errorf("demo: creating the topic: %w", err)
	}
	if err := d.write(ctx, 3000); err != nil {
		return err
	}
	d.detail("The topic has %d records.", d.written)
	return nil
}

// write produces n records. Each partition gets the same number.
func (d *demo) write(ctx context.Context, n int) error {
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: fmt.Appendf(nil, "order %d", d.written+int64(i))}
	}
	if err := d.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("demo: writing records: %w", err)
	}
	d.written += int64(n)
	return nil
}

func (d *demo) close() {
	for _, m := range d.members {
		m.stop()
	}
	if d.client != nil {
		d.client.Close()
	}
}
