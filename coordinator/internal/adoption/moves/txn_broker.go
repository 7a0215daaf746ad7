package moves

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/metadataversion"
)

const (
	// initTimeout limits the wait for the broker to abort an open transaction.
	initTimeout = 10 * time.Second
	// lateFor is how long an unanswered request may still reach the broker. Linux retransmits the data of a closed connection for
	// about 100 seconds.
	lateFor = 2 * time.Minute
)

func (m *Txns) describeAtBroker(ctx context.Context, id string) (txnFacts, error) {
	req := &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}}
	resp, err := req.RequestWith(ctx, cluster.CoordinatorOf(m.Owners.Cluster, txnName(id)))
	if err != nil {
		return txnFacts{}, explainTxn(err, "Describe")
	}
	all := resp.TransactionStates
	if len(all) != 1 {
		return txnFacts{}, errors.New("the broker's answer lacks this transactional id: try again")
	}
	if all[0].ErrorCode == kerr.TransactionalIDNotFound.Code {
		return txnFacts{}, errNoTxn
	}
	t := all[0]
	if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
		return txnFacts{}, explainTxn(err, "Describe")
	}
	status, isKnown := state.StatusOf(t.State)
	if !isKnown || !status.Written() { // such a state exists only in memory, just before the broker aborts the transaction or deletes the id
		status = state.PrepareAbort
	}
	f := txnFacts{
		status: status, producer: txn.Producer{ID: txn.ProducerID(t.ProducerID), Epoch: txn.Epoch(t.ProducerEpoch)},
		timeout: time.Duration(t.TimeoutMillis) * time.Millisecond,
	}
	if t.StartTimestamp > 0 {
		f.started = time.UnixMilli(t.StartTimestamp)
	}
	return f, nil
}

// IsCurrentAtBroker reports whether a producer is the current one of an id at the broker.
func (m *Txns) IsCurrentAtBroker(ctx context.Context, id string, p txn.Producer) (bool, error) {
	f, err := m.describeAtBroker(ctx, id)
	if errors.Is(err, errNoTxn) {
		return false, nil
	}
	return f.producer == p, err
}

// errNoAnswer means that an InitProducerId may have arrived, or may still arrive.
var errNoAnswer = errors.New("the broker has not answered InitProducerId")

// unblock is the advice for an id whose record the broker cannot write after a downgrade to transaction.version 0. The broker
// answers UNSUPPORTED_VERSION once, and then CONCURRENT_TRANSACTIONS until it restarts.
const unblock = "if the cluster was downgraded to transaction.version 0, upgrade that feature to 1, and restart the brokers"

// initAtBroker sends the broker an InitProducerId that names the given producer. If a transaction is open, it retries until the
// broker has aborted that transaction. It never retries a request that got no response.
func (m *Txns) initAtBroker(ctx context.Context, id string, as txn.Producer, timeout time.Duration) (txn.Producer, error) {
	ctx, cancel := context.WithTimeout(ctx, initTimeout)
	defer cancel()
	// Stop retrying early, so that the last request has time for its response. kcoord would have to assume that an unanswered
	// request can still reach the broker later.
	lastAttempt := time.Now().Add(initTimeout - 2*time.Second)
	for {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = &id, int32(timeout.Milliseconds())
		req.Version, req.ProducerID, req.ProducerEpoch = 4, int64(as.ID), int16(as.Epoch)
		resp, err := m.sendInit(ctx, id, req)
		if err != nil {
			return state.NoProducer, err
		}
		err = kerr.ErrorForCode(resp.ErrorCode)
		isBusy := errors.Is(err, kerr.ConcurrentTransactions)
		mayRetry := isBusy || kerr.IsRetriable(err)
		if mayRetry && time.Now().Before(lastAttempt) && wait.Sleep(ctx, pollInterval) == nil {
			continue
		}
		switch {
		case errors.Is(err, kerr.UnsupportedVersion):
			return state.NoProducer, fmt.Errorf("the broker cannot store this id; %s: %w", unblock, err)
		case !mayRetry:
			return txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}, explainTxn(err, "Write")
		case isBusy:
			return state.NoProducer, errors.New("the broker does not initialise this id (CONCURRENT_TRANSACTIONS): " + unblock)
		default:
			return state.NoProducer, fmt.Errorf("the broker does not initialise this id: %s", err.Error())
		}
	}
}

// sendInit sends an InitProducerId once. kcoord's log lists the request as in flight until the broker answers.
func (m *Txns) sendInit(ctx context.Context, id string, req *kmsg.InitProducerIDRequest) (*kmsg.InitProducerIDResponse, error) {
	current, earlier, err := m.lateInit(ctx, id)
	if err != nil {
		return nil, err
	}
	found, err := m.Owners.Cluster.Locate(ctx, entity.Txn, []string{id})
	if err == nil {
		err = kerr.ErrorForCode(found[0].ErrorCode)
	}
	if err != nil {
		return nil, explainTxn(err, "Describe")
	}
	sent := txn.SentInit{At: time.Now(), Before: current, IsUntraceable: !earlier.At.IsZero() || req.ProducerID >= 0}
	if _, err := m.note(txn.NoteMove{TransactionalID: id, Init: &sent}); err != nil {
		return nil, err
	}
	previous := m.initSentAt(id)
	m.sentInits.Store(id, sent.At)
	resp, err := req.RequestWith(ctx, cluster.Broker(m.Owners.Cluster, found[0].NodeID))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoAnswer, err)
	}
	earlier.IsUntraceable = !earlier.At.IsZero() // the request just sent may have changed the producer at the broker, so such a change no longer proves that the earlier, unanswered request has arrived
	_, err = m.note(txn.NoteMove{TransactionalID: id, Init: &earlier})
	if earlier.At.IsZero() {
		m.sentInits.Delete(id)
	} else {
		m.sentInits.Store(id, previous)
	}
	return resp, err
}

// initSentAt returns the latest time at which kcoord can have sent an unanswered InitProducerId for the id, on the monotonic
// clock. kcoord's log also has a time for that request, but initSentAt ignores it: the wall clock may have been wrong, or may
// have jumped since.
func (m *Txns) initSentAt(id string) time.Time {
	if at, isOwn := m.sentInits.Load(id); isOwn {
		return at.(time.Time)
	}
	return m.Started
}

// lateInit returns the id's current producer at the broker, and kcoord's InitProducerId that may still arrive there. The result
// late is zero if there is no such request.
func (m *Txns) lateInit(ctx context.Context, id string) (current txn.Producer, late txn.SentInit, _ error) {
	f, err := m.describeAtBroker(ctx, id)
	if errors.Is(err, errNoTxn) {
		f.producer = state.NoProducer
	} else if err != nil {
		return current, late, err
	}
	notes, err := m.note(txn.NoteMove{TransactionalID: id})
	sent := notes.Init
	hasArrived := !sent.IsUntraceable && f.producer != sent.Before && f.producer != state.NoProducer
	if !hasArrived && time.Since(m.initSentAt(id)) < lateFor {
		late = sent
	}
	return f.producer, late, err
}

// checkNoLateInit fails if kcoord has sent an InitProducerId that got no response and may still arrive. That request could fence
// the producer at the broker.
func (m *Txns) checkNoLateInit(ctx context.Context, id string) error {
	_, late, err := m.lateInit(ctx, id)
	if err == nil && !late.At.IsZero() {
		return fmt.Errorf("an earlier InitProducerId of kcoord has no answer, and could still fence the producer at the broker: try again in %v",
			time.Until(m.initSentAt(id).Add(lateFor)).Round(time.Second))
	}
	return err
}

// checkWrite fails unless kcoord's account has the right Write on a transactional id, which InitProducerId needs. It tests the
// right with an EndTxn that names no producer, and so changes nothing.
func (m *Txns) checkWrite(ctx context.Context, id string) error {
	req := &kmsg.EndTxnRequest{Version: 2, TransactionalID: id, ProducerID: -1, ProducerEpoch: -1}
	resp, err := req.RequestWith(ctx, cluster.CoordinatorOf(m.Owners.Cluster, txnName(id)))
	if err == nil && resp.ErrorCode == kerr.TransactionalIDAuthorizationFailed.Code {
		err = kerr.TransactionalIDAuthorizationFailed
	}
	return explainTxn(err, "Write")
}

// explainTxn adds advice to an error of a request that needs the given right.
func explainTxn(err error, right string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return fmt.Errorf("grant kcoord's account %s on this transactional id: %w", right, err)
	case errors.Is(err, kerr.InvalidTransactionTimeout):
		return fmt.Errorf("raise the broker's transaction.max.timeout.ms: %w", err)
	}
	return fmt.Errorf("asking the broker: %w", err)
}

// checkTopics fails if the producer has written to a topic that kcoord's account may not describe. If kcoord took over the
// transactional id, the producer's records for that topic would be refused.
func (m *Txns) checkTopics(ctx context.Context, id string) error {
	notes, err := m.note(txn.NoteMove{TransactionalID: id})
	if err != nil {
		return err
	}
	for _, hidden := range notes.Hidden { // one request for each topic, because Metadata cannot mix names and ids
		topic, words := kmsg.MetadataRequestTopic{Topic: &hidden.Name}, fmt.Sprintf("the topic %q", hidden.Name)
		if hidden.ID != [16]byte{} {
			topic, words = kmsg.MetadataRequestTopic{TopicID: hidden.ID}, "the topic with the id "+base64.RawURLEncoding.EncodeToString(hidden.ID[:])
		}
		req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{topic}}
		resp, err := req.RequestWith(ctx, cluster.Broker(m.Owners.Cluster, cluster.AnyBroker))
		if err != nil {
			return fmt.Errorf("looking up %s: %w", words, err)
		}
		if found := resp.Topics; len(found) != 1 || found[0].ErrorCode == kerr.TopicAuthorizationFailed.Code {
			return fmt.Errorf("its producer has written to %s, which kcoord may not look up: grant kcoord's account Describe on all topics", words)
		}
	}
	return nil
}

// checkCluster fails unless kcoord can run transactions on the brokers. It caches a success for a few seconds, because many
// transactional ids move at the same time.
func (m *Txns) checkCluster(ctx context.Context) error {
	if at := m.checkedAt.Load(); at != nil && time.Since(*at) < retryAfter {
		return nil
	}
	if err := m.checkVerification(ctx); err != nil {
		return err
	}
	if _, err := m.Fresh(); err != nil {
		return fmt.Errorf("kcoord cannot coordinate it: %w", err)
	}
	// No topic has this partition, so the request changes nothing.
	req := &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "kcoord-check", Partitions: []int32{math.MaxInt32}}},
	}}}
	resp, err := req.RequestWith(ctx, cluster.Broker(m.Owners.Cluster, cluster.AnyBroker))
	if err != nil {
		return fmt.Errorf("asking whether the broker accepts kcoord's markers: %w", err)
	}
	for _, marker := range resp.Markers {
		for _, t := range marker.Topics {
			if len(t.Partitions) > 0 && t.Partitions[0].ErrorCode == kerr.ClusterAuthorizationFailed.Code {
				return errors.New("its transactions would never end: grant kcoord's account ClusterAction on the cluster")
			}
		}
	}
	m.checkedAt.Store(new(time.Now()))
	return nil
}

// checkVerification fails unless all brokers accept the records of kcoord's transactions.
func (m *Txns) checkVerification(ctx context.Context) error {
	if m.CheckVerification != nil {
		if isKcoords, err := m.CheckVerification(); isKcoords || err != nil {
			return err
		}
	}
	const setting = "transaction.partition.verification.enable"
	_, live, err := m.Owners.Cluster.Topic(ctx, txn.OffsetsTopic)
	if live == nil {
		return fmt.Errorf("listing the brokers: %w", err)
	}
	for _, node := range live {
		values, err := cluster.Settings(ctx, m.Owners.Cluster, node, setting)
		if err != nil {
			return err
		}
		if value := values[setting]; value != "" && value != "false" {
			return fmt.Errorf("broker %d would refuse the records of kcoord's transactions: set %s=false on all brokers", node, setting)
		}
	}
	return nil
}

// checkGiveBack fails if the broker would be unable to serve the producer after kcoord has given its transactional id back.
func (m *Txns) checkGiveBack(ctx context.Context, id string, f txnFacts, keepsProducer bool) error {
	if found, err := m.Owners.Cluster.Locate(ctx, entity.Txn, []string{id}); err == nil && found[0].ErrorCode == 0 {
		const setting = "transaction.max.timeout.ms"
		values, _ := cluster.Settings(ctx, m.Owners.Cluster, found[0].NodeID, setting) // ignore an error: if the setting is too low for the producer, the move then fails later and is undone
		if limit, err := strconv.ParseInt(values[setting], 10, 64); err == nil && f.timeout.Milliseconds() > limit {
			return explainTxn(kerr.InvalidTransactionTimeout, "")
		}
	}
	notes, err := m.note(txn.NoteMove{TransactionalID: id})
	mayUseVersion2 := notes.UsesVersion2 || notes.IsVersionUnknown && keepsProducer
	if err != nil || !mayUseVersion2 {
		return err
	}
	// Ask with version 4, because in earlier versions brokers omit each supported feature whose lowest level is 0.
	req := &kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: "kcoord", ClientSoftwareVersion: "1"}
	resp, err := req.RequestWith(ctx, cluster.Broker(m.Owners.Cluster, cluster.AnyBroker))
	if err != nil {
		return fmt.Errorf("reading the broker's transaction.version: %w", err)
	}
	feature := metadataversion.TransactionVersion.String()
	offersVersion2 := slices.ContainsFunc(resp.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool {
		return f.Name == feature && f.MaxVersion >= 2
	})
	switch {
	case features.Level(resp, feature) > 0:
	case notes.UsesVersion2:
		return errors.New("its producer uses transaction version 2, which the broker cannot store: upgrade the broker's transaction.version, or restart the producer")
	case offersVersion2: // a broker that is too old to offer version 2 is safe: it cannot accept the requests that would block the id
		return errors.New("its producer may use transaction version 2, which the broker cannot store: " +
			"upgrade the broker's transaction.version, or give the id back without --now and restart the producer")
	}
	return nil
}
