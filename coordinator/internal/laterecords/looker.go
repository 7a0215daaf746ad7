// Package laterecords finds and aborts late records, which have reached a partition after the end of their transaction. One
// search of a producer's partitions is called a look. Package txn decides when to look, and which records may be aborted.
package laterecords

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	lookTimeout = 10 * time.Second
	// retryPause keeps a waiting request from asking the brokers in a tight loop.
	retryPause = 50 * time.Millisecond
	// askedAtOnce limits the concurrent requests to the broker's transaction coordinators while one batch of txn.Look effects
	// runs.
	askedAtOnce = 16
)

// Options are the parts of the node that a Looker uses.
type Options struct {
	Brokers marker.Brokers // if nil, all partitions count as free of late records
	Epoch   func() int32   // the current coordinator epoch
	// AtBroker asks the broker's transaction coordinator about a producer id. It returns the producer's current epoch, and the
	// partitions in which that coordinator has not yet ended the producer's transaction.
	AtBroker func(ctx context.Context, id string, p txn.ProducerID) (txn.Epoch, txn.Topics, error)
	// Report sends a result to the shard, and calls reply once.
	Report func(r txn.Request, reply func(error))
	Log    zerolog.Logger
}

// Looker carries out the effect txn.Look. It is safe for concurrent use.
type Looker struct {
	o    Options
	ctx  context.Context
	done sync.WaitGroup

	mu      sync.Mutex
	running map[string]int // by transactional id
	// queue holds the searches for late records that no client request waits for. All of them are repeated periodically, so they
	// run as a batch and share their requests to the partitions.
	queue      []txn.Look
	isSweeping bool
}

// New returns a Looker whose work ends with the context.
func New(ctx context.Context, o Options) *Looker {
	return &Looker{o: o, ctx: ctx, running: map[string]int{}}
}

// Start begins to look for the late records of a producer. It does not block.
func (l *Looker) Start(look txn.Look) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		return
	}
	l.running[look.TransactionalID]++
	if look.IsAwaited {
		l.done.Go(func() { l.run([]txn.Look{look}) })
		return
	}
	l.queue = append(l.queue, look)
	if !l.isSweeping {
		l.isSweeping = true
		l.done.Go(l.sweep)
	}
}

// sweep runs the queued searches for late records until the queue is empty.
func (l *Looker) sweep() {
	for {
		l.mu.Lock()
		batch := l.queue
		l.queue, l.isSweeping = nil, batch != nil
		l.mu.Unlock()
		if batch == nil {
			return
		}
		l.run(batch)
	}
}

// Wait blocks until the Looker is no longer working on any txn.Look. Call it after the context passed to New has ended.
func (l *Looker) Wait() {
	l.mu.Lock() // wait for a running Start; later calls of Start do nothing
	done := &l.done
	l.mu.Unlock()
	done.Wait()
}

// IsLooking reports whether a search for the late records of a transactional id is running.
func (l *Looker) IsLooking(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.running[id] > 0
}

// run searches for late records in two steps. The first step is for producers whose coordinator is the broker: run asks the
// broker which partitions are in each producer's current transaction. In the second step, it asks the partitions for open
// records. No transaction can add the searched partitions between the two steps, because they are marked as possibly holding late
// records.
func (l *Looker) run(batch []txn.Look) {
	results, asked := make([]txn.Looked, len(batch)), make([]txn.Topics, len(batch))
	var asking errgroup.Group
	asking.SetLimit(askedAtOnce)
	for i, look := range batch {
		results[i].Look, asked[i] = look, look.Topics
		if look.IsOfBroker {
			asking.Go(func() error {
				results[i].EpochAtBroker, asked[i] = l.outsideTransaction(look)
				return nil
			})
		}
	}
	_ = asking.Wait()
	survey := l.survey(state.TopicsOf(slices.Concat(asked...)...))
	for i := range batch {
		l.done.Go(func() { l.report(l.judge(results[i], asked[i], survey)) })
	}
}

// outsideTransaction returns the producer's epoch at the broker, and those partitions in look that are not part of the producer's
// current transaction. If such a partition has an open record of the producer, that record must be late. The result has no
// partitions if the broker's coordinator does not answer.
func (l *Looker) outsideTransaction(look txn.Look) (txn.Epoch, txn.Topics) {
	ctx, cancel := context.WithTimeout(l.ctx, lookTimeout)
	defer cancel()
	epoch, inTxn, err := l.o.AtBroker(ctx, look.TransactionalID, look.Producer.ID)
	if err != nil {
		return 0, nil
	}
	return epoch, look.Topics.Without(inTxn)
}

func (l *Looker) survey(asked txn.Topics) marker.Survey {
	if l.o.Brokers == nil || len(asked) == 0 {
		return marker.Survey{}
	}
	surveyor := marker.SurveyorOf(l.o.Brokers)
	if surveyor == nil {
		return marker.Survey{Hidden: asked}
	}
	ctx, cancel := context.WithTimeout(l.ctx, lookTimeout)
	defer cancel()
	survey, err := surveyor.Survey(ctx, asked)
	if err != nil {
		return marker.Survey{Unavailable: asked}
	}
	return survey
}

// report sends a result to the shard of its transactional id, and retries until the shard accepts it.
func (l *Looker) report(result txn.Looked) {
	look := result.Look
	if result.Clean.Len()+result.Open.Len()+result.Past.Len() < look.Topics.Len() {
		_ = wait.Sleep(l.ctx, retryPause)
	}
	report := func(reply func(struct{}, error)) { l.o.Report(result, func(err error) { reply(struct{}{}, err) }) }
	for {
		if _, err := wait.Reply(l.ctx, report); err == nil || wait.Sleep(l.ctx, time.Second) != nil {
			break
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.running[look.TransactionalID]--; l.running[look.TransactionalID] == 0 {
		delete(l.running, look.TransactionalID)
	}
}

// judge classifies each partition that was asked for late records. Based on the survey of producers, it adds the partition to
// result.Clean, result.Open or result.Past, or to none if the outcome is unknown. If the producer's epoch has ended, judge also
// aborts the producer's open records in these partitions.
func (l *Looker) judge(result txn.Looked, asked txn.Topics, survey marker.Survey) txn.Looked {
	look := result.Look
	ctx, cancel := context.WithTimeout(l.ctx, lookTimeout)
	defer cancel()
	// A partition accepts the abort marker only if its coordinator epoch is at least that of the partition's latest marker. But
	// the epoch must not exceed that of the broker's coordinator, or the partition would refuse the broker's own markers
	// afterwards.
	coordinatorEpoch := int32(0)
	if !look.IsOfBroker {
		coordinatorEpoch = l.o.Epoch()
	}
	for topic, partition := range asked.Without(survey.Unavailable).All() {
		one := txn.Topics{{Name: topic, Partitions: []int32{partition}}}
		seen, isHidden := survey.StateOf(look.Producer.ID, topic, partition), survey.Hidden.Has(topic, partition)
		switch {
		case seen.Epoch > look.Producer.Epoch:
			result.Past = append(result.Past, one...)
		case !seen.IsOpen && !isHidden:
			result.Clean = append(result.Clean, one...)
		case !look.IsEpochOver:
			result.Open = append(result.Open, one...)
			l.logOpen(look, topic, partition, isHidden)
		case l.abort(ctx, look, topic, partition, max(coordinatorEpoch, seen.CoordinatorEpoch)):
			result.Clean = append(result.Clean, one...)
		}
	}
	result.Clean, result.Open, result.Past = state.TopicsOf(result.Clean...), state.TopicsOf(result.Open...), state.TopicsOf(result.Past...)
	return result
}

// abort writes an abort marker, and reports whether the partition is free of the producer's open records afterwards. If kcoord
// lacks the right to ask the partition, the coordinator epoch of its latest marker is unknown. abort then tries each epoch,
// starting from the lowest.
func (l *Looker) abort(ctx context.Context, look txn.Look, topic string, partition, coordinatorEpoch int32) bool {
	topic = txn.NameAtBroker(topic)
	routes, err := l.o.Brokers.Route(ctx, []string{topic})
	leader, exists := routes[topic].Leaders[partition]
	if err != nil || !exists || leader < 0 {
		return err == nil && routes[topic].Absent
	}
	for ; ctx.Err() == nil; coordinatorEpoch++ {
		req := kmsg.NewPtrWriteTxnMarkersRequest()
		req.Markers = []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: int64(look.Producer.ID), ProducerEpoch: int16(look.Producer.Epoch), CoordinatorEpoch: coordinatorEpoch,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{partition}}},
		}}
		resp, err := l.o.Brokers.Write(ctx, leader, req)
		if err == nil {
			err = errorIn(resp)
		}
		switch {
		case err == nil, errors.Is(err, kerr.InvalidProducerEpoch): // the partition has seen a later epoch
			return true
		case !errors.Is(err, kerr.TransactionCoordinatorFenced) || !look.IsOfBroker:
			l.o.Log.Warn().Err(err).Str("transactionalId", look.TransactionalID).Str("topic", topic).Int32("partition", partition).
				Msg("a late record cannot be aborted yet; kcoord tries again")
			return false
		}
	}
	return false
}

// errorIn returns the error for the only partition of a request.
func errorIn(resp *kmsg.WriteTxnMarkersResponse) error {
	if len(resp.Markers) != 1 || len(resp.Markers[0].Topics) != 1 || len(resp.Markers[0].Topics[0].Partitions) != 1 {
		return errors.New("the broker's response lacks the partition")
	}
	return kerr.ErrorForCode(resp.Markers[0].Topics[0].Partitions[0].ErrorCode)
}

func (l *Looker) logOpen(look txn.Look, topic string, partition int32, isHidden bool) {
	message := "a record has arrived after the end of its transaction; kcoord aborts it, and its producer needs a new epoch"
	if isHidden {
		message = "kcoord cannot ask a partition for late records, so a producer needs a new epoch: run kcoord check"
	}
	l.o.Log.Warn().Str("transactionalId", look.TransactionalID).Str("topic", txn.NameAtBroker(topic)).Int32("partition", partition).Msg(message)
}
