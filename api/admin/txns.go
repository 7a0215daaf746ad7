package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/hanging"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/net/clienthost"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/text/table"
	"github.com/kcoord/kcoord/metadataversion"
)

type transactions struct {
	adminpb.UnimplementedTransactionsServer
	adminpb.UnimplementedProducersServer
	coordinator Coordinator
	inspector   *inspect.Inspector
	broker      *topicinfo.Client
	hanging     *hanging.Finder
	log         zerolog.Logger
	watchesOnly bool
}

// compilePattern compiles a regular expression that must match whole ids. For an empty pattern it returns nil, which
// stands for all ids.
func compilePattern(pattern string) (*regexp.Regexp, error) {
	re, code := txn.Pattern(&pattern)
	if code != 0 {
		return nil, status.Errorf(codes.InvalidArgument, "%q is not a regular expression (RE2)", pattern)
	}
	return re, nil
}

// ListTransactions lists the transactional ids of all shards.
func (t *transactions) ListTransactions(ctx context.Context, req *adminpb.ListTransactionsRequest) (*adminpb.ListTransactionsResponse, error) {
	l := txn.List{States: transactionStates(req.GetStates()), ProducerIDs: req.GetProducerIds(), LongerThan: -1}
	if req.LongerThanMs != nil {
		l.LongerThan = time.Duration(max(req.GetLongerThanMs(), 0)) * time.Millisecond
	}
	var err error
	if l.Pattern, err = compilePattern(req.GetPattern()); err != nil {
		return nil, err
	}
	listed, doubts, err := t.listWithDoubts(ctx, l)
	if err != nil {
		return nil, err
	}
	resp := &adminpb.ListTransactionsResponse{Transactions: t.listedTxns(listed, false), InDoubt: doubts}
	var brokerErr error
	if req.GetBroker() {
		var atBroker []inspect.ListedTxn
		atBroker, brokerErr = t.inspector.TxnsAtBroker(ctx, l, listed)
		resp.BrokerTransactions, resp.BrokerUnknown = t.listedTxns(atBroker, true), errorText(brokerErr)
	}
	if req.GetBypasses() && len(listed) > 0 && errors.As(brokerErr, &inspect.UnlistedError{}) {
		resp.BypassUnknown = resp.BrokerUnknown // do not search for producers that bypass kcoord: the search would wait for the same failing broker again
	} else if req.GetBypasses() {
		found, err := t.inspector.BypassedAmong(ctx, listed)
		for _, x := range resp.Transactions {
			x.Bypass = found[x.TransactionalId]
		}
		resp.BypassUnknown = errorText(err)
	}
	var notes map[string]txn.MoveNotes
	if t.inspector.Brokers() != nil || req.GetUses() && t.inspector.Node() != nil {
		if notes, err = t.inspector.Node().TxnMoveNotes(); err != nil {
			return nil, inspect.Status(err)
		}
		addMoveNotes(req, l.Pattern, maps.Clone(notes), resp)
	}
	if req.GetUses() {
		return resp, t.addUses(ctx, notes, resp)
	}
	return resp, nil
}

func (t *transactions) listedTxns(listed []inspect.ListedTxn, isAtBroker bool) (all []*adminpb.ListedTransaction) {
	moving, owner := t.inspector.Moving(entity.Txn), ownerName(isAtBroker)
	for _, l := range listed {
		all = append(all, &adminpb.ListedTransaction{
			TransactionalId: validText(l.TransactionalID), State: l.TransactionState, ProducerId: l.ProducerID, Owner: owner, MovingTo: moving[l.TransactionalID],
		})
	}
	return all
}

// addMoveNotes marks the listed transactional ids that wait for a change of owner. It also marks the ids that have moved back to
// the broker, but whose producer still needs kcoord.
//
// Operators stop kcoord as soon as the list of its own ids is empty. So addMoveNotes also adds the ids that still need kcoord to
// that list, although the broker owns them.
func addMoveNotes(req *adminpb.ListTransactionsRequest, pattern *regexp.Regexp, notes map[string]txn.MoveNotes, resp *adminpb.ListTransactionsResponse) {
	for _, x := range slices.Concat(resp.Transactions, resp.BrokerTransactions) {
		n := notes[x.TransactionalId]
		delete(notes, x.TransactionalId)
		x.NeedsKcoord = n.NeedsKcoord
		x.WaitingFor, x.MoveProblem = waitingMove(n, x.Owner)
	}
	if req.GetBroker() || len(req.GetStates()) > 0 || len(req.GetProducerIds()) > 0 || req.LongerThanMs != nil {
		return
	}
	for id, n := range notes {
		if n.NeedsKcoord && (pattern == nil || pattern.MatchString(id)) {
			resp.Transactions = append(resp.Transactions, &adminpb.ListedTransaction{
				TransactionalId: validText(id), State: state.Empty.String(), ProducerId: int64(n.Next.ID), Owner: OwnerBroker, NeedsKcoord: true,
			})
		}
	}
	slices.SortFunc(resp.Transactions, func(a, b *adminpb.ListedTransaction) int { return cmp.Compare(a.TransactionalId, b.TransactionalId) })
}

// waitingMove returns the new owner for which a transactional id is waiting, and why the change of owner has failed so far. Both
// are empty if no change is pending.
func waitingMove(n txn.MoveNotes, owner string) (target, problem string) {
	if n.WaitsFor == ownership.Nobody || n.WaitsFor.String() == owner {
		return "", ""
	}
	return n.WaitsFor.String(), validText(n.Problem)
}

// transactionStates returns the names of states in Kafka's spelling. Unknown names stay as they are.
func transactionStates(names []string) []string {
	names = slices.Clone(names)
	for i, name := range names {
		if strings.EqualFold(strings.TrimSpace(name), StateInDoubt) {
			names[i] = StateInDoubt
		}
		for s := state.Empty; s.Written(); s++ {
			if strings.EqualFold(strings.TrimSpace(name), s.String()) {
				names[i] = s.String()
			}
		}
	}
	return names
}

// ListQuarantinedTransactions lists the unreadable records of all shards.
func (t *transactions) ListQuarantinedTransactions(ctx context.Context, _ *adminpb.ListQuarantinedTransactionsRequest) (*adminpb.ListQuarantinedTransactionsResponse, error) {
	shards, err := inspect.Await(ctx, func(reply func([]txn.Response, error)) { t.coordinator.EachTxn(txn.Quarantined{}, reply) })
	if err != nil {
		return nil, err
	}
	resp := &adminpb.ListQuarantinedTransactionsResponse{}
	for _, s := range shards {
		for _, q := range s.([]txn.Quarantine) {
			kind, _, _ := metadataversion.Describe(metadataversion.TransactionsLog, q.Key, q.Value)
			resp.Transactions = append(resp.Transactions, &adminpb.QuarantinedTransaction{
				TransactionalId: q.TransactionalID,
				Record:          &adminpb.UnreadableRecord{Type: kind, Key: q.Key, Value: q.Value, Problem: q.Err.Error()},
			})
		}
	}
	slices.SortFunc(resp.Transactions, func(a, b *adminpb.QuarantinedTransaction) int {
		return cmp.Compare(a.TransactionalId, b.TransactionalId)
	})
	return resp, nil
}

// DescribeTransactions describes each transactional id of the request.
func (t *transactions) DescribeTransactions(ctx context.Context, req *adminpb.DescribeTransactionsRequest) (*adminpb.DescribeTransactionsResponse, error) {
	resp := &adminpb.DescribeTransactionsResponse{}
	for _, id := range t.inspector.EachName(ctx, entity.Txn, req.GetTransactionalIds()) {
		d, _, err := t.describe(ctx, id)
		if err != nil && !inspect.IsAtBroker(err) {
			return nil, err
		}
		t.describeDoubts(d)
		resp.Transactions = append(resp.Transactions, d)
	}
	t.describeBypasses(ctx, resp.Transactions)
	return resp, nil
}

// describe describes a transactional id, including a pending change of its owner. If the broker owns the id, describe returns
// both a description and an inspect.AtBrokerError.
func (t *transactions) describe(ctx context.Context, id string) (d *adminpb.DescribedTransaction, x txn.Explanation, err error) {
	x, err = inspect.AskTxn[txn.Explanation](ctx, t.coordinator, txn.Explain{TransactionalID: id})
	if inspect.IsAtBroker(err) {
		d = &adminpb.DescribedTransaction{TransactionalId: id, AtBroker: true}
		if err := t.addWaitingMove(d, OwnerBroker); err != nil {
			return nil, x, err
		}
		return d, x, inspect.AtBrokerError{ID: id, IsTxn: true, IsWaiting: d.WaitingFor != ""}
	}
	if err != nil {
		return nil, x, err
	}
	x.TransactionalID = id // the shard's response omits an invalid id
	if d, err = t.described(ctx, x); err != nil || !d.Exists {
		return d, x, err
	}
	return d, x, t.addWaitingMove(d, OwnerKcoord)
}

func (t *transactions) addWaitingMove(d *adminpb.DescribedTransaction, owner string) error {
	if t.inspector.Brokers() == nil {
		return nil
	}
	notes, err := t.inspector.Node().TxnMoveNotes(d.TransactionalId)
	if err != nil {
		return inspect.Status(err)
	}
	d.WaitingFor, d.MoveProblem = waitingMove(notes[d.TransactionalId], owner)
	d.Retired = owner == OwnerKcoord && notes[d.TransactionalId].Retired != nil
	return nil
}

// described converts the coordinator's report on a transactional id to the API's message. It adds the groups that have pending
// offsets in the transaction.
func (t *transactions) described(ctx context.Context, x txn.Explanation) (*adminpb.DescribedTransaction, error) {
	d := &adminpb.DescribedTransaction{TransactionalId: x.TransactionalID, Exists: x.Exists, Quarantined: x.Quarantined}
	if !x.LastSeen.IsZero() {
		d.OwnerClientId, d.OwnerHost, d.HeardMs = &x.Owner.ID, &x.Owner.Host, millis(x.LastSeen)
		d.OwnerPrincipal = x.Owner.Principal
	}
	switch {
	case x.Quarantined:
		d.State, d.Pending = "Unknown", "nothing: its record cannot be read (kcoord txns quarantined)"
		return d, nil
	case !x.Exists:
		return d, nil
	}
	d.State, d.ProducerId, d.ProducerEpoch = x.Status, int64(x.Producer.ID), int32(x.Producer.Epoch)
	d.StartedMs, d.UpdatedMs, d.TimeoutMs = millis(x.Started), x.Updated.UnixMilli(), x.Timeout.Milliseconds()
	d.TransactionVersion, d.DeadlineMs = int32(max(x.Version, 1)), millis(x.Deadline)
	for _, topic := range x.Topics {
		if topic.Name == txn.OffsetsTopic {
			d.OffsetsPartitions = slices.Clone(topic.Partitions)
		} else {
			d.Partitions = append(d.Partitions, &adminpb.TopicPartitions{Topic: topic.Name, Partitions: slices.Clone(topic.Partitions)})
		}
	}
	groups, err := t.groupsByShard(ctx, x)
	if err != nil {
		return nil, err
	}
	d.Groups = slices.Concat(groups...)
	slices.Sort(d.Groups)
	d.Pending = waitsFor(x)
	return d, nil
}

// groupsByShard returns the groups with pending offsets in a transaction. The record of a transaction does not name its
// groups, only partitions of __consumer_offsets. So all shards are asked.
func (t *transactions) groupsByShard(ctx context.Context, x txn.Explanation) ([][]string, error) {
	if !slices.ContainsFunc(x.Topics, func(t txn.Topic) bool { return t.Name == txn.OffsetsTopic }) {
		return nil, nil
	}
	shards, err := inspect.Await(ctx, func(reply func([]group.Response, error)) {
		t.coordinator.EachGroup(group.PendingOf{Producer: int64(x.Producer.ID)}, reply)
	})
	if err != nil {
		return nil, err
	}
	var all [][]string
	for _, s := range shards {
		all = append(all, s.([]string))
	}
	return all, nil
}

// usualMarkerTime is how long the write of a transaction marker may take before the description explains the delay.
const usualMarkerTime = 5 * time.Second

// waitsFor describes what a transaction waits for.
func waitsFor(x txn.Explanation) string {
	switch x.Status {
	case "Ongoing":
		if x.Deadline.IsZero() {
			return "its producer, without a time limit"
		}
		return fmt.Sprintf("its producer until %s, and is aborted then", x.Deadline.UTC().Format(time.RFC3339))
	case "PrepareCommit", "PrepareAbort":
		text := "the markers of " + table.Count(int64(x.Topics.Len()), "partition")
		if x.Obstacle != "" && time.Since(x.Updated) > usualMarkerTime {
			text += ": " + validText(x.Obstacle)
		}
		return text
	}
	return ""
}

// ExplainTransaction describes a transactional id and the latest events of its producers.
func (t *transactions) ExplainTransaction(ctx context.Context, req *adminpb.ExplainTransactionRequest) (*adminpb.ExplainTransactionResponse, error) {
	id := req.GetTransactionalId()
	d, x, describeErr := t.describe(ctx, id)
	if describeErr != nil && !inspect.IsAtBroker(describeErr) { // go on if the broker owns the id: kcoord may have events from when it was the owner
		return nil, describeErr
	}
	reader := txnHistory{Node: t.inspector.Node()}
	events, err := reader.Of(ctx, id, x.Events)
	if err != nil {
		return nil, inspect.Status(err)
	}
	t.describeDoubts(d)
	if !d.GetExists() && len(events)+len(d.GetInDoubt()) == 0 {
		return nil, cmp.Or(describeErr, unknownIDError(id))
	}
	return &adminpb.ExplainTransactionResponse{Transaction: d, Events: events, HistoryOff: reader.IsOff()}, nil
}

// overviewLimit returns how many entries ListFences and ListOpenTransactions may return, given the limit in the request.
func overviewLimit(requested int32) (int, error) {
	if requested < 0 {
		return 0, status.Errorf(codes.InvalidArgument, "the limit %d is negative: use 0 for the default", requested)
	}
	return int(min(cmp.Or(requested, 100), 1000)), nil
}

// ListFences lists the latest events of all shards in which a producer was fenced or its request was refused.
func (t *transactions) ListFences(ctx context.Context, req *adminpb.ListFencesRequest) (*adminpb.ListFencesResponse, error) {
	limit, err := overviewLimit(req.GetLimit())
	if err != nil {
		return nil, err
	}
	shards, err := inspect.Await(ctx, func(reply func([]txn.Response, error)) { t.coordinator.EachTxn(txn.ListFences{Limit: limit}, reply) })
	if err != nil {
		return nil, err
	}
	var inMemory []txn.Event
	for _, s := range shards {
		inMemory = append(inMemory, s.([]txn.Event)...)
	}
	reader := txnHistory{Node: t.inspector.Node()}
	events, err := reader.Fences(ctx, limit, req.GetWithoutRestarts(), inMemory)
	if err != nil {
		return nil, inspect.Status(err)
	}
	return &adminpb.ListFencesResponse{Events: events, HistoryOff: reader.IsOff()}, nil
}

// ListOpenTransactions describes the oldest open transactions of all shards.
func (t *transactions) ListOpenTransactions(ctx context.Context, req *adminpb.ListOpenTransactionsRequest) (*adminpb.ListOpenTransactionsResponse, error) {
	limit, err := overviewLimit(req.GetLimit())
	if err != nil {
		return nil, err
	}
	shards, err := inspect.Await(ctx, func(reply func([]txn.Response, error)) { t.coordinator.EachTxn(txn.ListOpen{Limit: limit}, reply) })
	if err != nil {
		return nil, err
	}
	resp := &adminpb.ListOpenTransactionsResponse{InDoubt: doubtPlans(t.storedDoubts("", nil), false)}
	var open []txn.Explanation
	for _, s := range shards {
		open = append(open, s.(txn.OpenTxns).Oldest...)
		resp.Total += int32(s.(txn.OpenTxns).Total)
	}
	slices.SortFunc(open, txn.ByAge)
	resp.Transactions = make([]*adminpb.DescribedTransaction, min(len(open), limit))
	var all errgroup.Group // describe the transactions concurrently, because each search for their groups waits until shards have synced
	for i := range resp.Transactions {
		all.Go(func() error {
			return panics.Try(func() (err error) {
				resp.Transactions[i], err = t.described(ctx, open[i])
				return err
			})
		})
	}
	if req.GetBroker() {
		t.addOpenAtBroker(ctx, resp, limit)
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	return resp, nil
}

func unknownIDError(id string) error {
	return status.Errorf(codes.NotFound, "there is no transactional id %q", id)
}

// txnStatus converts one of Kafka's error codes for a transactional id to a gRPC status. It returns nil for code 0.
func txnStatus(code int16, id string) error {
	switch e := kerr.TypedErrorForCode(code); e {
	case nil:
		return nil
	case kerr.TransactionalIDNotFound:
		return unknownIDError(id)
	case kerr.InvalidRequest:
		return status.Errorf(codes.InvalidArgument, "%q is not a valid transactional id", id)
	case kerr.CoordinatorLoadInProgress:
		return status.Errorf(codes.Unavailable, "transactional id %q has a record that cannot be read (kcoord txns quarantined)", id)
	default:
		return status.Errorf(codes.FailedPrecondition, "transactional id %q: %s", id, e.Message)
	}
}

// caller returns the client of a gRPC call, as the events of a transactional id show it.
func caller(ctx context.Context) txn.Client {
	c := txn.Client{ID: "kcoord-admin", Principal: identityOf(ctx).principal}
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil {
		c.Host = clienthost.Of(p.Addr)
	}
	return c
}

// describeBypasses sets the fields Bypass and BypassUnknown for each described transactional id that exists in kcoord.
func (t *transactions) describeBypasses(ctx context.Context, described []*adminpb.DescribedTransaction) {
	if t.inspector.Brokers() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, topicinfo.Timeout)
	defer cancel()
	described = slices.DeleteFunc(slices.Clone(described), func(d *adminpb.DescribedTransaction) bool { return !d.Exists })
	ids := make([]string, len(described))
	for i, d := range described {
		ids[i] = d.TransactionalId
	}
	found, err := t.inspector.FindBypasses(ctx, ids)
	for i, d := range described {
		if err != nil && len(ids) > 1 { // the error may concern another id
			t.describeBypasses(ctx, described[i:i+1])
		} else {
			d.Bypass, d.BypassUnknown = found[d.TransactionalId], errorText(err)
		}
	}
}
