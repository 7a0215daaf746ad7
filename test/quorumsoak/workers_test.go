//go:build kafka

package quorumsoak

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/rig"
	"github.com/kcoord/kcoord/test/txnworker"
)

const (
	workerCount    = 3
	workerGroup    = "copy"
	copyPartitions = 6

	// These addresses stand for a DNS name with a record for each node. All gateways advertise it for the broker.
	// Otherwise a client loses the broker's address with its gateway, and franz-go reports an error after two dead ones.
	sharedBootstrap = "kcoord.test:9092"
	sharedBroker    = "kcoord.test:9201"
)

// workers copy numbered records between two topics, with franz-go's transactions and its default retries.
type workers struct {
	s             *soak
	all           []*txnworker.Worker
	input, output txnworker.Topic
	addresses     map[string][]string // by shared address

	mustSucceed atomic.Bool // an error of a client fails the test

	stopFeeding, stopCopying context.CancelFunc
	feeding, copying         sync.WaitGroup
	fed                      int64 // records in each partition of the input
}

func (s *soak) createTopic(name string, partitions int32) txnworker.Topic {
	topic := txnworker.Topic{Broker: string(s.broker.Direct), Name: name, Partitions: partitions}
	rig.Retry(s.t, "the topic "+name, func() error { return topic.Create(s.t.Context(), 1) })
	return topic
}

func newWorkers(s *soak) *workers {
	w := &workers{
		s: s, input: s.createTopic("input", copyPartitions), output: s.createTopic("output", copyPartitions),
		addresses: map[string][]string{},
	}
	for _, n := range s.nodes {
		w.addresses[sharedBootstrap] = append(w.addresses[sharedBootstrap], string(n.Address))
		w.addresses[sharedBroker] = append(w.addresses[sharedBroker], strings.TrimPrefix(n.Settings["gateway.listen"], "1="))
	}
	for i := range workerCount {
		id := fmt.Sprint("worker", i)
		random := rand.New(rand.NewPCG(s.random.Uint64(), 0))
		w.all = append(w.all, &txnworker.Worker{
			ID: id, Group: workerGroup, Input: w.input.Name, Output: w.output.Name,
			Options: []kgo.Opt{
				kgo.SeedBrokers(sharedBootstrap), kgo.Dialer(w.dial),
				kgo.InstanceID(id), // a new client replaces the old member without a session timeout
			},
			WantsCommit: func() bool { return random.IntN(10) > 0 },
			OnError: func(err error) {
				if s.logf("  %s: %v", id, err); w.mustSucceed.Load() {
					s.t.Errorf("%s saw an error while nodes were replaced: %v", id, err)
				}
			},
		})
	}
	return w
}

// dial resolves a shared address, and tries the nodes one after the other like net.Dial.
func (w *workers) dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	addresses, isShared := w.addresses[address]
	if !isShared {
		addresses = []string{address}
	}
	for _, i := range rand.Perm(len(addresses)) {
		if conn, err = new(net.Dialer).DialContext(ctx, network, addresses[i]); err == nil {
			break
		}
	}
	return conn, err
}

// start returns when all workers copy records.
func (w *workers) start() {
	var ctx context.Context
	ctx, w.stopFeeding = context.WithCancel(w.s.t.Context())
	w.feeding.Go(func() {
		var err error
		if w.fed, err = w.input.Feed(ctx, 50*time.Millisecond); err != nil {
			w.s.t.Error(err)
		}
	})
	w.resume()
}

// resume gives each worker a new client, and returns when all of them copy records.
func (w *workers) resume() {
	var ctx context.Context
	ctx, w.stopCopying = context.WithCancel(w.s.t.Context())
	for _, worker := range w.all {
		w.copying.Go(func() { worker.Run(ctx) })
	}
	w.awaitTransactions()
	w.awaitTransactions() // a worker's first transaction can precede the last rebalance
}

// pause returns when the workers have ended their transactions. The input still grows.
func (w *workers) pause() {
	w.stopCopying()
	w.copying.Wait()
}

// wait returns when all goroutines have ended.
func (w *workers) wait() {
	w.feeding.Wait()
	w.copying.Wait()
}

func (w *workers) transactions() (count int64) {
	for _, worker := range w.all {
		count += worker.Commits()
	}
	return count
}

// awaitTransactions waits until each worker has committed another transaction.
func (w *workers) awaitTransactions() {
	var before []int64
	for _, worker := range w.all {
		before = append(before, worker.Commits())
	}
	for i, worker := range w.all {
		rig.Await(w.s.t, "a transaction of "+worker.ID, func() bool { return worker.Commits() > before[i] })
	}
}

// finish lets the workers copy the rest of the input, and checks the output.
func (w *workers) finish() {
	w.stopFeeding()
	w.feeding.Wait()
	w.s.voters.AwaitOffsets(workerGroup, w.input.Name, copyPartitions, w.fed)
	w.pause()
	rig.Check(w.s.t, w.output.Check(w.s.t.Context(), slices.Repeat([]int64{w.fed}, copyPartitions)))
	w.s.logf("exactly once: %d records in %d transactions", w.fed*copyPartitions, w.transactions())
}
