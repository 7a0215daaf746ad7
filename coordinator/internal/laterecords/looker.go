// Package laterecords asks partitions for the records that have arrived after the end of their transaction, and aborts them.
// Package txn has the rule, and decides when to look.
package laterecords

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	lookTimeout = 10 * time.Second
	// retryPause keeps a waiting request from asking the brokers in a tight loop.
	retryPause = 50 * time.Millisecond
)

// Options are the parts of the node that a Looker uses.
type Options struct {
	Brokers marker.Brokers // nil: no partition has records
	Epoch   func() int32   // the current coordinator epoch
	// AtBroker returns the partitions in which the broker's coordinator has yet to end a transaction of a producer id.
	AtBroker func(ctx context.Context, id string, p txn.ProducerID) (txn.Topics, error)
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
}

// New returns a Looker whose work ends with the context.
func New(ctx context.Context, o Options) *Looker {
	return &Looker{o: o, ctx: ctx, running: map[string]int{}}
}

// Start begins a look. It does not block.
func (l *Looker) Start(look txn.Look) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() == nil {
		l.running[look.TransactionalID]++
		l.done.Go(func() { l.run(look) })
	}
}

// Wait returns when no look is running. Call it after the context of New has ended.
func (l *Looker) Wait() {
	l.mu.Lock() // no Start follows
	done := &l.done
	l.mu.Unlock()
	done.Wait()
}

// IsLooking reports whether a look for a transactional id is running.
func (l *Looker) IsLooking(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.running[id] > 0
}

// run looks, and repeats its report until the shard takes it.
func (l *Looker) run(look txn.Look) {
	result := l.look(look)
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

func (l *Looker) look(look txn.Look) txn.Looked {
	result := txn.Looked{Look: look}
	if l.o.Brokers == nil {
		result.Clean = look.Topics
		return result
	}
	ctx, cancel := context.WithTimeout(l.ctx, lookTimeout)
	defer cancel()
	asked, survey, err := l.survey(ctx, look)
	if err != nil {
		return result
	}
	// A marker's coordinator epoch must not be below that of the partition's latest marker. And the broker's own markers would
	// be refused if it were above its coordinator's.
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

// survey returns the partitions in which an open record would be a late one, and their state. It asks the coordinator first.
// No transaction can add these partitions afterwards, because they are in doubt.
func (l *Looker) survey(ctx context.Context, look txn.Look) (txn.Topics, marker.Survey, error) {
	asked := look.Topics
	if look.IsOfBroker {
		inTxn, err := l.o.AtBroker(ctx, look.TransactionalID, look.Producer.ID)
		if asked = asked.Without(inTxn); err != nil || len(asked) == 0 {
			return nil, marker.Survey{}, err
		}
	}
	surveyor := marker.SurveyorOf(l.o.Brokers)
	if surveyor == nil {
		return asked, marker.Survey{Hidden: asked}, nil
	}
	survey, err := surveyor.Survey(ctx, asked)
	return asked, survey, err
}

// abort writes an abort marker, and reports whether the partition has no open record of the producer afterwards. If the partition
// may not be asked, the coordinator epoch of its latest marker is unknown. So abort tries each one, from the lowest.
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
