package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// PlanAbort plans to abort one transaction. That is the open transaction of a transactional id, a hanging transaction in a
// partition, or a transaction in doubt, whose decision a restore may have lost.
func (t *transactions) PlanAbort(ctx context.Context, req *adminpb.PlanAbortRequest) (*adminpb.AbortPlan, error) {
	switch {
	case req.GetTopic() == "":
		return t.planEnd(ctx, &adminpb.PlanCommitRequest{TransactionalId: req.GetTransactionalId(), ProducerId: req.ProducerId, ProducerEpoch: req.ProducerEpoch}, false)
	case req.GetTransactionalId() != "":
		return nil, status.Error(codes.InvalidArgument, "name either a transactional id or a partition")
	case req.ProducerId == nil || req.ProducerEpoch == nil:
		return nil, status.Error(codes.InvalidArgument, "name the producer id and epoch of the hanging transaction")
	case !isEpoch(req.GetProducerEpoch()):
		return nil, status.Errorf(codes.InvalidArgument, "%d is not a producer epoch", req.GetProducerEpoch())
	}
	return t.planHanging(ctx, req)
}

// PlanCommit plans to commit either the open transaction of a transactional id, or a transaction in doubt. The latter is an open
// transaction whose decision a restore may have lost.
func (t *transactions) PlanCommit(ctx context.Context, req *adminpb.PlanCommitRequest) (*adminpb.AbortPlan, error) {
	return t.planEnd(ctx, req, true)
}

func isEpoch(n int32) bool { return n >= 0 && n == int32(int16(n)) }

// planEnd plans the commit or abort of the one transaction that a request names. After a restore from a backup, a transactional
// id can have several open transactions: the ongoing one, and others that are in doubt because the restore may have lost their
// decision.
func (t *transactions) planEnd(ctx context.Context, req *adminpb.PlanCommitRequest, commit bool) (*adminpb.AbortPlan, error) {
	id := req.GetTransactionalId()
	switch {
	case id == "" && req.ProducerId == nil:
		return nil, status.Error(codes.InvalidArgument, "name a transactional id, or the producer id of a transaction in doubt")
	case req.ProducerId == nil && req.ProducerEpoch != nil:
		return nil, status.Error(codes.InvalidArgument, "name both the id and the epoch of the producer")
	case req.ProducerEpoch != nil && !isEpoch(req.GetProducerEpoch()):
		return nil, status.Errorf(codes.InvalidArgument, "%d is not a producer epoch", req.GetProducerEpoch())
	}
	doubts, err := t.selectDoubts(ctx, id, req.ProducerId)
	switch {
	case err != nil:
		return nil, err
	case len(doubts) > 0 && req.ProducerEpoch != nil && req.GetProducerEpoch() != int32(doubts[0].Producer.Epoch):
		return nil, status.Errorf(codes.FailedPrecondition, "the transaction of producer id %d is in doubt, so its epoch is uncertain: leave out --producer-epoch", doubts[0].Producer.ID)
	case len(doubts) > 0:
		plan := doubtPlans(doubts, commit)[0]
		t.addRecords(ctx, plan)
		return plan, nil
	case req.ProducerId != nil && req.ProducerEpoch == nil:
		return nil, status.Error(codes.InvalidArgument, "name both the id and the epoch of the producer")
	}
	plan, _, err := t.planByID(ctx, req, commit)
	return plan, err
}

const (
	abortAdvice = "If a checkpoint of Flink has this transaction, the abort loses these records. " +
		"In that case, restart the job or run kcoord txns commit."
	commitAdvice = "Commit only if the producer has promised this commit, as Flink does in a checkpoint. " +
		"Otherwise consumers may get a part of a transaction, or its records twice."
)

// planByID plans to end the transaction of a transactional id. It also returns the id's state, on which the plan is based.
func (t *transactions) planByID(ctx context.Context, req *adminpb.PlanCommitRequest, commit bool) (*adminpb.AbortPlan, txn.Explanation, error) {
	id := req.GetTransactionalId()
	d, x, err := t.describe(ctx, id)
	switch owner, isAtBroker := errors.AsType[inspect.AtBrokerError](err); {
	case isAtBroker:
		owner.IsEnding = true
		err = owner
	case err != nil:
	case x.Quarantined:
		err = txnStatus(kerr.CoordinatorLoadInProgress.Code, id)
	case !x.Exists:
		err = unknownIDError(id)
	case req.ProducerId != nil && (req.GetProducerId() != int64(x.Producer.ID) || req.GetProducerEpoch() != int32(x.Producer.Epoch)):
		err = otherProducerError(id, req.GetProducerId(), req.GetProducerEpoch())
	case x.Frozen:
		err = status.Errorf(codes.Unavailable, "the transaction of transactional id %q was restored, and waits for an answer of all its partitions: start their brokers", id)
	case x.Status == "PrepareCommit" && !commit:
		err = status.Errorf(codes.FailedPrecondition, "the transaction of transactional id %q is being committed and cannot be aborted", id)
	case x.Status == "PrepareAbort" && commit:
		err = status.Errorf(codes.FailedPrecondition, "the transaction of transactional id %q is being aborted and cannot be committed", id)
	case !inspect.IsOpen(x.Status):
		err = notOpenError(id, x.Status)
	}
	if err != nil {
		return nil, x, err
	}
	p := &adminpb.AbortPlan{
		TransactionalId: id, ProducerId: d.GetProducerId(), ProducerEpoch: d.GetProducerEpoch(), State: x.Status, StartedMs: d.StartedMs,
		Partitions: d.GetPartitions(), Groups: d.GetGroups(),
	}
	answered := t.addRecords(ctx, p)
	switch {
	case x.Status != "Ongoing":
		p.Note = "the transaction is already being " + outcome(commit) + ", so nothing changes"
	case commit:
		p.Note, p.Advice = "the producer is fenced, and its records and offsets are committed", commitAdvice
		if err := cmp.Or(t.checkOffsets(ctx, x, p), checkRecords(p, answered)); err != nil {
			return nil, x, err
		}
	default:
		p.Note, p.Advice = "the producer is fenced, and its records and offsets are discarded", abortAdvice
	}
	return p, x, nil
}

func outcome(commit bool) string {
	if commit {
		return "committed"
	}
	return "aborted"
}

// recordsTimeout is short, because an operator may have to end a transaction while a broker is down.
const recordsTimeout = 3 * time.Second

// addRecords asks the brokers where the records of each plan begin. It returns the partitions that have answered.
func (t *transactions) addRecords(ctx context.Context, plans ...*adminpb.AbortPlan) map[entity.TopicPartition]bool {
	var wanted []entity.TopicPartitions
	for _, p := range plans {
		for _, topic := range p.GetPartitions() {
			wanted = append(wanted, entity.TopicPartitions{Topic: txn.NameAtBroker(topic.GetTopic()), Partitions: topic.GetPartitions()})
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, recordsTimeout)
	defer cancel()
	open, covered, err := t.broker.OpenTxns(ctx, wanted)
	unknown := errorText(err)
	if len(covered.Failures) > 0 {
		unknown = validText(covered.Failures[0])
	}
	byProducer := map[int64][]*adminpb.OpenRecords{}
	for o, d := range open {
		byProducer[o.Producer] = append(byProducer[o.Producer],
			&adminpb.OpenRecords{Topic: txn.NameInTxn(o.Topic), Partition: o.Number, StartOffset: o.Start, LastSequence: d.LastSequence})
	}
	for _, p := range plans {
		own := topicsOfPlan(p)
		p.Records = slices.DeleteFunc(byProducer[p.GetProducerId()], func(r *adminpb.OpenRecords) bool { return !own.Has(r.GetTopic(), r.GetPartition()) })
		slices.SortFunc(p.Records, func(a, b *adminpb.OpenRecords) int {
			return cmp.Or(cmp.Compare(a.GetTopic(), b.GetTopic()), cmp.Compare(a.GetPartition(), b.GetPartition()))
		})
		if len(p.Records) < own.Len() {
			p.RecordsUnknown = unknown
		}
	}
	return covered.Answered
}

func topicsOfPlan(p *adminpb.AbortPlan) txn.Topics {
	var topics []txn.Topic
	for _, t := range p.GetPartitions() {
		topics = append(topics, txn.Topic{Name: t.GetTopic(), Partitions: slices.Clone(t.GetPartitions())})
	}
	return state.TopicsOf(topics...)
}

// checkRecords refuses to commit a transaction that has no records in one of its partitions. A producer adds a partition just
// before it writes there, so such a transaction is incomplete. The check skips a partition that has not answered, and the plan
// warns about that partition.
func checkRecords(p *adminpb.AbortPlan, answered map[entity.TopicPartition]bool) error {
	var written []txn.Topic
	for _, r := range p.GetRecords() {
		written = append(written, txn.Topic{Name: r.GetTopic(), Partitions: []int32{r.GetPartition()}})
	}
	for topic, partition := range topicsOfPlan(p).Without(state.TopicsOf(written...)).All() {
		if topic != txn.OffsetsTopic && answered[entity.PartitionOf(txn.NameAtBroker(topic), partition)] {
			return status.Errorf(codes.FailedPrecondition,
				"the transaction of transactional id %q cannot be committed, because it has no records in %s-%d: wait for its producer, or abort it",
				p.GetTransactionalId(), txn.NameAtBroker(topic), partition)
		}
	}
	return nil
}

// checkOffsets refuses to commit a transaction if its producer tried to add offsets to it and failed. That producer may have lost
// its input partitions to another producer. The other producer writes the same records, so a commit would duplicate them.
func (t *transactions) checkOffsets(ctx context.Context, x txn.Explanation, p *adminpb.AbortPlan) error {
	refuse := func(reason string) error {
		return status.Errorf(codes.FailedPrecondition, "the transaction of transactional id %q cannot be committed, because %s: its input could be processed twice, so abort it",
			x.TransactionalID, reason)
	}
	events, err := txnHistory{Node: t.inspector.Node()}.Of(ctx, x.TransactionalID, x.Events)
	if err != nil {
		return inspect.Status(err)
	}
	if slices.ContainsFunc(events, func(e *adminpb.TransactionEvent) bool {
		return e.GetRule() == txn.RuleOffsetsRefused.String() && e.GetAtMs() >= x.Started.UnixMilli() &&
			e.GetProducerIdAfter() == p.GetProducerId() && e.GetProducerEpochAfter() == p.GetProducerEpoch()
	}) {
		return refuse("a group has refused its offsets")
	}
	// The offsets may have been refused although no event shows it: events can be lost, and a refusal by the broker causes no
	// event. But a refusal leaves another trace. A producer adds the group's partition of __consumer_offsets to the transaction
	// before it sends offsets. So look for a partition of that topic that is in the transaction but has received no offsets.
	//
	// One such case is harmless. With transaction version 1, a commit to one of the broker's groups also adds a shard of kcoord
	// to the transaction, and that shard gets no offsets. After a restart, a shard that was only presumed looks the same as one
	// that has refused. It is treated as a refusal, because otherwise a zombie's transaction could be committed.
	groups, err := t.groupsByShard(ctx, x)
	if err != nil {
		return err
	}
	emptyShards, atBroker := 0, 0
	for topic, partition := range x.Topics.All() {
		switch {
		case topic == txn.OffsetsTopic && len(groups[partition]) == 0:
			emptyShards++
		case topic != txn.BrokerOffsetsTopic:
		case slices.ContainsFunc(p.GetRecords(), func(r *adminpb.OpenRecords) bool { return r.GetTopic() == topic && r.GetPartition() == partition }):
			atBroker++
		case p.GetRecordsUnknown() != "":
			return status.Errorf(codes.Unavailable, "kcoord cannot tell whether the broker has accepted the offsets of transactional id %q: %s", x.TransactionalID, p.GetRecordsUnknown())
		default:
			return refuse("the broker has refused its offsets, or has not got them")
		}
	}
	if emptyShards > atBroker {
		return refuse("a group has refused its offsets, or has not got them")
	}
	return nil
}

func notOpenError(id, state string) error {
	return status.Errorf(codes.FailedPrecondition, "transactional id %q has no open transaction (%s)", id, state)
}

func otherProducerError(id string, producer int64, epoch int32) error {
	return status.Errorf(codes.FailedPrecondition, "producer %d/%d no longer uses transactional id %q", producer, epoch, id)
}

// ApplyAbort aborts the transaction of a plan.
func (t *transactions) ApplyAbort(ctx context.Context, plan *adminpb.AbortPlan) (*adminpb.ApplyAbortResponse, error) {
	return &adminpb.ApplyAbortResponse{}, t.applyEnd(ctx, plan, false)
}

// ApplyCommit commits the transaction of a plan.
func (t *transactions) ApplyCommit(ctx context.Context, plan *adminpb.AbortPlan) (*adminpb.ApplyCommitResponse, error) {
	return &adminpb.ApplyCommitResponse{}, t.applyEnd(ctx, plan, true)
}

// applyEnd carries out a plan of any kind, and writes the audit line.
func (t *transactions) applyEnd(ctx context.Context, plan *adminpb.AbortPlan, commit bool) (err error) {
	isHanging := plan.GetTransactionalId() == "" && plan.GetState() != StateInDoubt
	switch {
	case !isEpoch(plan.GetProducerEpoch()) || plan.GetProducerId() < 0:
		return status.Error(codes.InvalidArgument, "the plan has no valid producer id and epoch")
	case isHanging:
		err = t.endHanging(ctx, plan, commit)
	case plan.GetState() == StateInDoubt:
		err = t.endDoubt(ctx, plan, commit)
	default:
		err = t.endByID(ctx, plan, commit)
	}
	if err != nil {
		return err
	}
	line, what, undo := audit.Line(t.log, "transactions"), " a transaction", "not possible: the producer has to send its records again"
	if commit {
		undo = "not possible: consumers may have read the records"
	}
	if isHanging {
		where := plan.GetPartitions()[0]
		line.Str("topic", where.GetTopic()).Int32("partition", where.GetPartitions()[0])
	}
	if isHanging && commit {
		what = " a hanging transaction"
	}
	if plan.GetState() == StateInDoubt {
		what += " in doubt"
	}
	line.Str("transactionalId", plan.GetTransactionalId()).
		Int64("producerId", plan.GetProducerId()).Int32("producerEpoch", plan.GetProducerEpoch()).EmbedObject(auditCaller(ctx)).
		Str("undo", undo).Msg(outcome(commit) + what)
	return nil
}

// endByID ends the transaction of a transactional id. The coordinator checks atomically that the transaction is still the one in
// the plan.
func (t *transactions) endByID(ctx context.Context, plan *adminpb.AbortPlan, commit bool) (err error) {
	id := plan.GetTransactionalId()
	only := txn.Producer{ID: txn.ProducerID(plan.GetProducerId()), Epoch: txn.Epoch(plan.GetProducerEpoch())}
	req := txn.ForceEnd{Client: caller(ctx), User: userOf(ctx), TransactionalID: id, Only: &only, Commit: commit}
	if plan.StartedMs != nil {
		req.Started = time.UnixMilli(plan.GetStartedMs())
	}
	if commit {
		if req.Topics, err = t.unchangedTopics(ctx, plan); err != nil {
			return err
		}
	}
	r, err := inspect.AskTxn[txn.Result](context.WithoutCancel(ctx), t.coordinator, req)
	if err != nil {
		return err
	}
	switch kerr.TypedErrorForCode(r.Code) {
	case kerr.ProducerFenced:
		return otherProducerError(id, plan.GetProducerId(), plan.GetProducerEpoch())
	case kerr.InvalidTxnState:
		if commit {
			return changedError(id)
		}
		return status.Errorf(codes.FailedPrecondition, "the planned transaction of transactional id %q was not aborted: it has ended", id)
	case kerr.ConcurrentTransactions:
		return t.checkDecided(ctx, req)
	}
	return txnStatus(r.Code, id)
}

// unchangedTopics repeats the checks for a planned commit, and returns all partitions of the transaction. It fails if the
// producer has added to the transaction or begun another one since the plan was made.
func (t *transactions) unchangedTopics(ctx context.Context, plan *adminpb.AbortPlan) (txn.Topics, error) {
	id := plan.GetTransactionalId()
	now, x, err := t.planByID(ctx, &adminpb.PlanCommitRequest{TransactionalId: id, ProducerId: &plan.ProducerId, ProducerEpoch: &plan.ProducerEpoch}, true)
	if err != nil {
		return nil, err
	}
	content := func(p *adminpb.AbortPlan) proto.Message {
		return &adminpb.AbortPlan{StartedMs: p.StartedMs, Partitions: p.GetPartitions(), Groups: p.GetGroups(), Records: p.GetRecords()}
	}
	switch unknown := cmp.Or(now.GetRecordsUnknown(), plan.GetRecordsUnknown()); {
	case x.Status != "Ongoing", proto.Equal(content(plan), content(now)):
		return x.Topics, nil
	case unknown != "":
		return nil, status.Errorf(codes.Unavailable, "nothing was committed, because kcoord cannot compare the transaction of transactional id %q with its plan (%s): try again", id, unknown)
	}
	return nil, changedError(id)
}

func changedError(id string) error {
	return status.Errorf(codes.FailedPrecondition, "nothing was committed, because the transaction of transactional id %q has changed since the plan: its producer may still run", id)
}

// checkDecided handles a transaction that was already decided when its plan was applied. It returns an error unless that
// decision was the planned one.
func (t *transactions) checkDecided(ctx context.Context, req txn.ForceEnd) error {
	_, x, err := t.describe(ctx, req.TransactionalID)
	isOther := !req.Started.IsZero() && x.Started.UnixMilli() != req.Started.UnixMilli()
	agrees := x.Status == "PrepareAbort" || x.Status == "CompleteAbort"
	if req.Commit {
		agrees = x.Status == "PrepareCommit" || x.Status == "CompleteCommit"
	}
	if err == nil && (isOther || !agrees) {
		return status.Errorf(codes.FailedPrecondition, "the transaction of transactional id %q has ended in the meantime: %s", req.TransactionalID, x.Status)
	}
	return err
}
