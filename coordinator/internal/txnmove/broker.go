package txnmove

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/ownership"
	"github.com/kcoord/kcoord/metadataversion"
)

// initTimeout limits the wait for the broker to abort an open transaction.
const initTimeout = 10 * time.Second

func (m *Mover) describeAtBroker(ctx context.Context, id string) (facts, error) {
	resp, err := m.Owners.Cluster.Coordinator(ctx, nameOf(id), &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}})
	if err != nil {
		return facts{}, explain(err, "Describe")
	}
	all := resp.(*kmsg.DescribeTransactionsResponse).TransactionStates
	if len(all) != 1 || all[0].ErrorCode == kerr.TransactionalIDNotFound.Code {
		return facts{}, errMissing
	}
	t := all[0]
	if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
		return facts{}, explain(err, "Describe")
	}
	status, isKnown := state.StatusOf(t.State)
	if !isKnown || !status.Written() { // the broker is about to abort the transaction, or to delete the id
		status = state.PrepareAbort
	}
	f := facts{
		status: status, producer: txn.Producer{ID: txn.ProducerID(t.ProducerID), Epoch: txn.Epoch(t.ProducerEpoch)},
		timeout: time.Duration(t.TimeoutMillis) * time.Millisecond,
	}
	if t.StartTimestamp > 0 {
		f.started = time.UnixMilli(t.StartTimestamp)
	}
	return f, nil
}

// IsCurrentAtBroker reports whether a producer is the current one of an id at the broker.
func (m *Mover) IsCurrentAtBroker(ctx context.Context, id string, p txn.Producer) (bool, error) {
	f, err := m.describeAtBroker(ctx, id)
	if errors.Is(err, errMissing) {
		return false, nil
	}
	return f.producer == p, err
}

// initAtBroker sends an InitProducerId that names the given producer, and waits until an open transaction is aborted.
func (m *Mover) initAtBroker(ctx context.Context, id string, as txn.Producer, timeout time.Duration) (txn.Producer, error) {
	ctx, cancel := context.WithTimeout(ctx, initTimeout)
	defer cancel()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &id, int32(timeout.Milliseconds())
	req.Version, req.ProducerID, req.ProducerEpoch = 4, int64(as.ID), int16(as.Epoch)
	for {
		r, err := m.Owners.Cluster.Coordinator(ctx, nameOf(id), req)
		if err != nil {
			return state.NoProducer, explain(err, "Write")
		}
		resp := r.(*kmsg.InitProducerIDResponse)
		if resp.ErrorCode != kerr.ConcurrentTransactions.Code {
			return txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}, explain(kerr.ErrorForCode(resp.ErrorCode), "Write")
		}
		if sleep(ctx, pollInterval) != nil {
			return state.NoProducer, errors.New("the broker does not finish a transaction of this id")
		}
	}
}

// explain adds what to do to an error of a request that needs the given right.
func explain(err error, right string) error {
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

// checkVerification fails unless all brokers accept the records of kcoord's transactions.
func (m *Mover) checkVerification(ctx context.Context) error {
	const setting = "transaction.partition.verification.enable"
	_, live, err := m.Owners.Cluster.Topic(ctx, txn.OffsetsTopic)
	if live == nil {
		return fmt.Errorf("listing the brokers: %w", err)
	}
	for _, node := range live {
		r, err := m.Owners.Cluster.Send(ctx, node, &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(node)), ConfigNames: []string{setting}},
		}})
		if err != nil {
			return fmt.Errorf("reading %s of broker %d: %w", setting, node, err)
		}
		for _, resource := range r.(*kmsg.DescribeConfigsResponse).Resources {
			if err := kerr.ErrorForCode(resource.ErrorCode); err != nil {
				return fmt.Errorf("reading %s of broker %d needs DescribeConfigs on the cluster: %w", setting, node, err)
			}
			if slices.ContainsFunc(resource.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
				return c.Name == setting && c.Value != nil && *c.Value != "false"
			}) {
				return fmt.Errorf("broker %d would refuse the records of kcoord's transactions: set %s=false on all brokers", node, setting)
			}
		}
	}
	return nil
}

// checkGiveBack fails if the broker could not serve the producer.
func (m *Mover) checkGiveBack(ctx context.Context, id string, f facts) error {
	if _, err := m.describeAtBroker(ctx, id); err != nil && !errors.Is(err, errMissing) {
		return err
	}
	if f.version < 2 {
		return nil
	}
	r, err := m.Owners.Cluster.Send(ctx, ownership.AnyBroker, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "kcoord", ClientSoftwareVersion: "1"})
	if err != nil {
		return fmt.Errorf("reading the broker's transaction.version: %w", err)
	}
	if !slices.ContainsFunc(r.(*kmsg.ApiVersionsResponse).FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == metadataversion.TransactionVersion.String() && f.MaxVersionLevel > 0
	}) {
		return errors.New("its producer uses transaction version 2, which the broker cannot store: upgrade the broker's transaction.version, or restart the producer")
	}
	return nil
}
