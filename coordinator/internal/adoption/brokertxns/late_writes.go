package brokertxns

import (
	"context"
	"errors"
	"hash/maphash"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// writePoll is how often an EndTxn checks whether the writes in flight have ended. It is short, because the producer is
	// waiting.
	writePoll = 5 * time.Millisecond
	// describeFor is how long an EndTxn waits for the broker's coordinator to describe the transaction. The wait is long, because
	// KafkaJS does not repeat an EndTxn after an error. It is still below the 30 s that most clients wait for a response.
	describeFor   = 20 * time.Second
	describePause = 200 * time.Millisecond
)

// writes tracks whether a write of a transactional id may still reach a broker.
type writes struct {
	inFlight int
	overdue  int // how many of the writes in flight have outlasted an EndTxn's wait for them
	// isLost is true if a write got no response, and so may still arrive. It is also true if the producer commits offsets for a
	// group, and the Verifier has not seen it add that group to the transaction. The Verifier may then also have missed an
	// earlier attempt of the same commit.
	isLost bool
	// isUnknown is true if the Verifier may have missed writes of the transaction, or their responses.
	isUnknown bool
}

// mayArriveAfter reports whether a write may arrive after an EndTxn. A producer commits only after all of its writes were
// acknowledged. So for a commit, the result is true only if a write is known to be in flight or lost. For an abort, it is also
// true if the Verifier may have missed writes.
func (w writes) mayArriveAfter(r txn.Pass) bool {
	isEnd := (r.Action == txn.ActCommit || r.Action == txn.ActAbort) && r.Version < 2
	return isEnd && (w.inFlight > 0 || w.isLost || w.isUnknown && r.Action == txn.ActAbort)
}

// EndWrite reports that a write is no longer in flight. Check must have counted that write.
func (v *Verifier) EndWrite(r txn.EndWrite) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if t := v.byID[maphash.String(v.seed, r.TransactionalID)]; t != nil {
		t.inFlight, t.isLost = max(t.inFlight-1, 0), t.isLost || r.Unanswered
		t.overdue = min(t.overdue, t.inFlight)
	}
}

// prepareEnd runs before an EndTxn is forwarded, and returns the error code for that request. It waits briefly for the writes in
// flight. If a write may still arrive after that, it records that the transaction's partitions may get late records. It must do
// so now, because the broker's coordinator forgets those partitions when the transaction ends.
func (v *Verifier) prepareEnd(ctx context.Context, id uint64, r txn.Pass) int16 {
	for deadline := time.Now().Add(txn.MaxWriteWait); v.awaitsWrites(id, deadline); {
		if wait.Sleep(ctx, writePoll) != nil {
			return kerr.NotCoordinator.Code
		}
	}
	if !v.writesOf(id).mayArriveAfter(r) {
		return 0
	}
	epoch, topics, err := v.describe(ctx, r)
	switch {
	case errors.Is(err, cluster.ErrUnsupported): // a broker before Kafka 3.0, which accepts late writes even without kcoord
		return 0
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		v.o.Log.Warn().Str("transactionalId", r.TransactionalID).
			Msg("kcoord may not describe a transaction of the broker, so it cannot look for its late records: run kcoord check")
		return 0
	case err != nil:
		return kerr.NotCoordinator.Code
	case epoch != r.Producer.Epoch: // the producer is fenced, so the broker will refuse its EndTxn
		return 0
	}
	return v.noteDoubt(r, txn.ExposedToLateWrites(topics, r.Action == txn.ActCommit))
}

// describe repeats Partitions until it gets a final answer, or until the time is up.
func (v *Verifier) describe(ctx context.Context, r txn.Pass) (txn.Epoch, txn.Topics, error) {
	ctx, cancel := context.WithTimeout(ctx, describeFor)
	defer cancel()
	for {
		epoch, topics, err := Partitions(ctx, v.o.Coordinator, r.TransactionalID, r.Producer.ID)
		isFinal := err == nil || errors.Is(err, cluster.ErrUnsupported) || errors.Is(err, kerr.TransactionalIDAuthorizationFailed)
		if isFinal || wait.Sleep(ctx, describePause) != nil {
			return epoch, topics, err
		}
	}
}

// awaitsWrites reports whether the end of a transaction must still wait for writes in flight. At the deadline, it marks these
// writes as overdue, and they are no longer awaited.
func (v *Verifier) awaitsWrites(id uint64, deadline time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	t := v.byID[id]
	if t != nil && !time.Now().Before(deadline) {
		t.overdue = t.inFlight
	}
	return t != nil && t.inFlight > t.overdue
}

// noteDoubt records that some partitions may get late records of a producer. It returns an error code if it cannot store this
// durably.
func (v *Verifier) noteDoubt(r txn.Pass, topics txn.Topics) int16 {
	if len(topics) > 0 && v.o.NoteDoubt(txn.NoteDoubt{TransactionalID: r.TransactionalID, Producer: r.Producer, Topics: topics}) != nil {
		return kerr.NotCoordinator.Code
	}
	return 0
}

func (v *Verifier) writesOf(id uint64) writes {
	v.mu.Lock()
	defer v.mu.Unlock()
	if t := v.byID[id]; t != nil {
		return t.writes
	}
	return writes{isUnknown: true}
}

// Partitions returns the current epoch of a producer id, and the partitions in which the broker's coordinator has yet to end its transaction.
func Partitions(ctx context.Context, coordinator Coordinator, id string, p txn.ProducerID) (txn.Epoch, txn.Topics, error) {
	resp, err := coordinator(ctx, entity.Name{Kind: entity.Txn, ID: id}, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}})
	if err != nil {
		return state.NoEpoch, nil, err
	}
	all := resp.(*kmsg.DescribeTransactionsResponse).TransactionStates
	switch {
	case len(all) != 1:
		return state.NoEpoch, nil, errors.New("the broker's response lacks the transactional id")
	case all[0].ErrorCode == kerr.TransactionalIDNotFound.Code:
		return state.NoEpoch, nil, nil
	case all[0].ErrorCode != 0 || all[0].ProducerID != int64(p):
		return state.NoEpoch, nil, kerr.ErrorForCode(all[0].ErrorCode)
	}
	var topics []txn.Topic
	for _, t := range all[0].Topics {
		topics = append(topics, txn.Topic{Name: txn.NameInTxn(t.Topic), Partitions: t.Partitions})
	}
	return txn.Epoch(all[0].ProducerEpoch), state.TopicsOf(topics...), nil
}
