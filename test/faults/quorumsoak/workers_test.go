//go:build kafka

package quorumsoak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

const (
	workerCount    = 3
	workerGroup    = "copy"
	workerPrefix   = workerGroup + "-worker" // of the transactional ids
	copyPartitions = 6

	// These addresses stand for a DNS name with a record for each node. All gateways advertise it for the broker.
	// Otherwise a client loses the broker's address with its gateway, and franz-go reports an error after two dead ones.
	sharedBootstrap = "kcoord.test:9092"
	sharedBroker    = "kcoord.test:9201"
)

// workers copy numbered records between two topics, with franz-go's transactions.
type workers struct {
	s             *soak
	all           []*txnworker.Worker
	input, output txnworker.Topic
	maxOpen       time.Duration // each transaction stays open for a random part of this time

	isForbidden atomic.Pointer[func(error) bool] // selects the errors of clients that fail the test
	// mayLoseEpoch is true during a fault with transaction version 1. A late record may then end the producer's epoch.
	mayLoseEpoch atomic.Bool

	stopFeeding, stopCopying context.CancelFunc
	feeding                  sync.WaitGroup
	copying                  sync.WaitGroup
	fed                      int64 // records in each partition of the input
}

// errFencedItself marks a PRODUCER_FENCED that directly follows a failed FindCoordinator. franz-go then aborts with an
// InitProducerId. Below transaction.version 2, that fences the producer of an open transaction, also in Kafka 4.4.0.
var errFencedItself = errors.New("after its own InitProducerId")

func anyError(error) bool { return true }
func noError(error) bool  { return false }

// fatalError selects the errors that can end Kafka Streams or Connect. Both expect aborts during a rebalance. Java
// also repeats a FindCoordinator that fails during an election, but franz-go does not for AddPartitionsToTxn.
func (w *workers) fatalError(err error) bool {
	if w.mayLoseEpoch.Load() && (errors.Is(err, kerr.UnknownProducerID) || errors.Is(err, errFencedItself)) {
		return false
	}
	return !errors.Is(err, txnworker.ErrAborted) && !errors.Is(err, kerr.CoordinatorNotAvailable)
}

func (w *workers) forbid(isForbidden func(error) bool) { w.isForbidden.Store(&isForbidden) }

func (s *soak) createTopic(name string, partitions int32, replicas int) txnworker.Topic {
	topic := txnworker.Topic{Broker: string(s.brokers[0].Direct), Name: name, Partitions: partitions}
	rig.Retry(s.t, "the topic "+name, func() error { return topic.Create(s.t.Context(), int32(replicas)) })
	return topic
}

// newWorkers returns workers that are not started. The options must lead their clients to the quorum.
func newWorkers(s *soak, options ...kgo.Opt) *workers {
	w := &workers{s: s, input: s.createTopic("input", copyPartitions, 1), output: s.createTopic("output", copyPartitions, len(s.brokers))}
	w.forbid(noError)
	for i := range workerCount {
		id := fmt.Sprint(workerPrefix, i)
		random := rand.New(rand.NewPCG(s.random.Uint64(), 0))
		var previous error // since the latest successful write
		w.all = append(w.all, &txnworker.Worker{
			ID: id, Group: workerGroup, Input: w.input.Name, Output: w.output.Name,
			// With an instance id, a new client replaces the old member without a session timeout.
			Options: append(slices.Clip(options), kgo.InstanceID(id)),
			WantsCommit: func() bool {
				previous = nil
				time.Sleep(time.Duration(random.Float64() * float64(w.maxOpen)))
				return random.IntN(10) > 0
			},
			OnError: func(err error) {
				if errors.Is(err, kerr.ProducerFenced) && errors.Is(previous, kerr.CoordinatorNotAvailable) {
					err = fmt.Errorf("%w: %w", errFencedItself, err)
				}
				previous = err
				s.logf("  %s: %v", id, err)
				if isForbidden := *w.isForbidden.Load(); isForbidden(err) && s.t.Context().Err() == nil {
					s.t.Errorf("%s must not see this error: %v", id, err)
				}
			},
		})
	}
	return w
}

// sharedAddressOptions resolve a shared address, and try the nodes one after the other like net.Dial. They keep
// franz-go's default retries.
func (s *soak) sharedAddressOptions() []kgo.Opt {
	shared := map[string][]string{}
	for _, n := range s.nodes {
		shared[sharedBootstrap] = append(shared[sharedBootstrap], string(n.Address))
		shared[sharedBroker] = append(shared[sharedBroker], strings.TrimPrefix(n.Settings["gateway.listen"], "1="))
	}
	return []kgo.Opt{kgo.SeedBrokers(sharedBootstrap), kgo.Dialer(func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		addresses, isShared := shared[address]
		if !isShared {
			addresses = []string{address}
		}
		for _, i := range rand.Perm(len(addresses)) {
			if conn, err = new(net.Dialer).DialContext(ctx, network, addresses[i]); err == nil {
				break
			}
		}
		return conn, err
	})}
}

// start feeds the input at an interval. It returns when all workers copy records.
func (w *workers) start(interval time.Duration) {
	var ctx context.Context
	ctx, w.stopFeeding = context.WithCancel(w.s.t.Context())
	w.feeding.Go(func() {
		var err error
		if w.fed, err = w.input.Feed(ctx, interval); err != nil {
			w.s.t.Error(err)
		}
	})
	w.resume()
}

// resume gives each worker a new client, and returns when all of them copy records.
func (w *workers) resume() {
	w.launch()
	w.awaitTransactions()
	w.awaitTransactions() // a worker's first transaction can precede the last rebalance
}

// launch is like resume, but does not wait.
func (w *workers) launch() {
	var ctx context.Context
	ctx, w.stopCopying = context.WithCancel(w.s.t.Context())
	for _, worker := range w.all {
		w.copying.Go(func() { worker.Run(ctx) })
	}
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
func (w *workers) finish(awaitOffsets func(group, topic string, partitions int, want int64)) {
	w.stopFeeding()
	w.feeding.Wait()
	awaitOffsets(workerGroup, w.input.Name, copyPartitions, w.fed)
	w.pause()
	rig.Check(w.s.t, w.output.Check(w.s.t.Context(), slices.Repeat([]int64{w.fed}, copyPartitions)))
	w.s.logf("exactly once: %d records in %d transactions", w.fed*copyPartitions, w.transactions())
}
