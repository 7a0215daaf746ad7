//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	workerCount    = 3
	workerGroup    = "copy"
	inputTopic     = "input"
	outputTopic    = "output"
	copyPartitions = 6
	endOfOutput    = "end"

	// sharedHost stands for a DNS name with a record for each node. All gateways advertise it for the brokers. Otherwise
	// a client loses the addresses of all brokers with its gateway, and franz-go reports an error after two dead ones.
	sharedHost = "kcoord.test"
)

// workers copy numbered records between two topics, with franz-go's transactions and its default retries.
type workers struct {
	*cluster
	direct *kgo.Client // bypasses kcoord

	mustSucceed  atomic.Bool // an error of a client fails the run
	transactions atomic.Int64
	hasCommitted [workerCount]atomic.Bool

	stopFeeding, stopCopying context.CancelFunc
	feeding, copying         sync.WaitGroup
	fed                      int // records in each partition of the input
}

// newWorkers creates the topics.
func newWorkers(c *cluster) (*workers, error) {
	direct, err := kgo.NewClient(kgo.WithContext(c.ctx), kgo.SeedBrokers(c.broker), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(250*time.Millisecond), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return nil, err
	}
	for topic, partitions := range map[string]int32{inputTopic: copyPartitions, outputTopic: copyPartitions, offsetsTopic: offsetsPartitions} {
		c.await("the topic "+topic, func() error {
			_, err := kadm.NewClient(direct).CreateTopic(c.ctx, partitions, 1, nil, topic)
			if errors.Is(err, kerr.TopicAlreadyExists) {
				return nil
			}
			return err
		})
	}
	return &workers{cluster: c, direct: direct}, c.err()
}

// start returns when all workers copy records.
func (w *workers) start() {
	var feeding context.Context
	feeding, w.stopFeeding = context.WithCancel(w.ctx)
	w.feeding.Go(func() {
		for ; sleep(feeding, 50*time.Millisecond); w.fed++ {
			w.appendToAll(inputTopic, strconv.Itoa(w.fed))
		}
	})
	w.resume()
}

// pause returns when the workers have ended their transactions, or the run has failed. The input still grows.
func (w *workers) pause() {
	if w.stopCopying(); w.err() == nil {
		w.copying.Wait()
	}
}

// resume gives each worker a new client, and returns when all of them copy records.
func (w *workers) resume() {
	var copying context.Context
	copying, w.stopCopying = context.WithCancel(w.ctx)
	for worker := range workerCount {
		w.copying.Go(func() {
			for sleep(copying, 100*time.Millisecond) {
				if err := w.work(copying, worker); copying.Err() == nil {
					w.report(worker, err)
				}
			}
		})
	}
	w.awaitTransactions()
	w.awaitTransactions() // a worker's first transaction can precede the last rebalance
}

func (w *workers) appendToAll(topic, value string) {
	var records []*kgo.Record
	for partition := range int32(copyPartitions) {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)})
	}
	w.check(w.direct.ProduceSync(w.ctx, records...).FirstErr())
}

func (w *workers) report(worker int, err error) {
	logf("  worker %d: %v", worker, err)
	if w.mustSucceed.Load() {
		w.fail(fmt.Errorf("worker %d saw an error while nodes were replaced: %w", worker, err))
	}
}

// work copies records until an error requires a new client.
func (w *workers) work(ctx context.Context, worker int) error {
	id := fmt.Sprint("worker", worker)
	log, err := os.OpenFile(filepath.Join(w.dir, id+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	session, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(sharedHost+":"+clientPort), kgo.Dialer(w.dial), kgo.ClientID(id), kgo.TransactionalID(id),
		kgo.InstanceID(id),   // a new client replaces the old member without a session timeout
		kgo.AlwaysRetryEOF(), // by default, franz-go blames missing SASL if a node closes a new connection
		kgo.ConsumerGroup(workerGroup), kgo.ConsumeTopics(inputTopic), kgo.Balancers(kgo.RangeBalancer()),
		kgo.HeartbeatInterval(500*time.Millisecond), kgo.MetadataMinAge(250*time.Millisecond), kgo.FetchMaxWait(500*time.Millisecond),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.WithLogger(kgo.BasicLogger(log, kgo.LogLevelInfo, func() string { return time.Now().Format("15:04:05.000 ") })),
	)
	if err != nil {
		return err
	}
	defer session.Close()
	// This aborts the previous client's transaction, whose pending offsets would block the consumer.
	if _, _, err := session.Client().ProducerID(ctx); err != nil {
		return fmt.Errorf("getting a producer id: %w", err)
	}
	for {
		fetches := session.PollFetches(ctx)
		if err := cmp.Or(ctx.Err(), fetches.Err()); err != nil {
			return fmt.Errorf("polling: %w", err)
		}
		if err := w.transact(session, worker, fetches.Records()); err != nil {
			return err
		}
	}
}

// dial resolves sharedHost, and tries its addresses one after the other like net.Dial.
func (w *workers) dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	addresses := []string{address}
	if port, ok := strings.CutPrefix(address, sharedHost+":"); ok {
		addresses = w.addresses(port)
	}
	for _, i := range rand.Perm(len(addresses)) {
		if conn, err = new(net.Dialer).DialContext(ctx, network, addresses[i]); err == nil {
			break
		}
	}
	return conn, err
}

// transact copies records in one transaction. It aborts some transactions on purpose.
func (w *workers) transact(session *kgo.GroupTransactSession, worker int, records []*kgo.Record) error {
	if err := session.Begin(); err != nil {
		return fmt.Errorf("beginning a transaction: %w", err)
	}
	var copies []*kgo.Record
	for _, r := range records {
		copies = append(copies, &kgo.Record{Topic: outputTopic, Partition: r.Partition, Value: r.Value})
	}
	if err := session.ProduceSync(w.ctx, copies...).FirstErr(); err != nil {
		return fmt.Errorf("producing: %w", err)
	}
	wantsCommit := rand.IntN(10) > 0
	committed, err := session.End(w.ctx, kgo.TransactionEndTry(wantsCommit))
	switch {
	case err != nil:
		return fmt.Errorf("ending a transaction: %w", err)
	case committed:
		w.transactions.Add(1)
		w.hasCommitted[worker].Store(true)
	case wantsCommit:
		w.report(worker, errors.New("franz-go aborted a transaction"))
	}
	return nil
}

// awaitTransactions waits until each worker has committed another transaction.
func (w *workers) awaitTransactions() {
	for worker := range workerCount {
		w.hasCommitted[worker].Store(false)
	}
	w.await("transactions", func() error {
		for worker := range workerCount {
			if !w.hasCommitted[worker].Load() {
				return fmt.Errorf("worker %d has committed none", worker)
			}
		}
		return nil
	})
}

// finish lets the workers copy the rest of the input, and checks the output.
func (w *workers) finish() {
	w.stopFeeding()
	w.feeding.Wait()
	w.awaitOffsets()
	if w.pause(); w.err() != nil {
		return
	}
	for partition, values := range w.readOutput() {
		if err := checkCopies(values, w.fed); err != nil {
			w.fail(fmt.Errorf("partition %d of the output: %w", partition, err))
		}
	}
	if w.err() == nil {
		logf("exactly once: %d records in %d transactions", w.fed*copyPartitions, w.transactions.Load())
	}
}

func (w *workers) awaitOffsets() {
	pools := newPools(w.voters)
	w.await("the workers to finish", func() error {
		return onAny(pools, func(p *pool) error {
			offsets, err := p.fetch(workerGroup, inputTopic, copyPartitions)
			if err == nil && slices.Min(offsets) != int64(w.fed) {
				return fmt.Errorf("their offsets are %v, and the input ends at %d", offsets, w.fed)
			}
			return err
		})
	})
}

// readOutput appends a last record to each partition, and reads up to it. A hanging transaction hides that record.
func (w *workers) readOutput() (values [copyPartitions][]string) {
	w.appendToAll(outputTopic, endOfOutput)
	w.direct.AddConsumeTopics(outputTopic)
	ctx, cancel := context.WithTimeout(w.ctx, waitLimit)
	defer cancel()
	for open := copyPartitions; open > 0 && w.err() == nil; {
		fetches := w.direct.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			w.fail(fmt.Errorf("a transaction may hang in %d partitions of the output: %w", open, err))
		}
		for r := range fetches.RecordsAll() {
			if string(r.Value) == endOfOutput {
				open--
			} else {
				values[r.Partition] = append(values[r.Partition], string(r.Value))
			}
		}
	}
	return values
}
