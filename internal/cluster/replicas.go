package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// answerTimeout is how long a broker may need for a new connection and a small request.
const answerTimeout = 5 * time.Second

// Replicas describes the partitions of the topics that the account may describe. The ids are sorted.
type Replicas struct {
	Partitions int
	// OutOfSync has the brokers with a replica that is not in sync. A partition without a leader has no replica in sync,
	// although Kafka may still list one.
	OutOfSync []int32
	// Silent has the other brokers with a replica, if they do not answer. Kafka lists a dead broker as in sync until its
	// session ends.
	Silent []int32
	// SilentReason tells why the first of them does not answer.
	SilentReason string
}

// ReadReplicas asks one broker for all partitions, and then each broker with a replica for a sign of life.
func ReadReplicas(ctx context.Context, s Sender) (r Replicas, err error) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, Broker(s, AnyBroker))
	if err != nil {
		return r, fmt.Errorf("asking the broker for the replicas: %w", err)
	}
	if len(resp.Brokers) == 0 {
		return r, errors.New("the broker's metadata is incomplete")
	}
	lags := map[int32]bool{}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil && len(t.Partitions) == 0 {
			return Replicas{}, fmt.Errorf("the broker cannot describe a topic: %w", err)
		}
		r.Partitions += len(t.Partitions)
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				lags[id] = lags[id] || p.Leader < 0 || !slices.Contains(p.ISR, id)
			}
		}
	}
	var inSync []int32
	for _, id := range slices.Sorted(maps.Keys(lags)) {
		if lags[id] {
			r.OutOfSync = append(r.OutOfSync, id)
		} else {
			inSync = append(inSync, id)
		}
	}
	r.Silent, r.SilentReason = silentAmong(ctx, s, inSync)
	return r, nil
}

func silentAmong(ctx context.Context, s Sender, ids []int32) (silent []int32, reason string) {
	errs := make([]error, len(ids))
	var calls sync.WaitGroup
	for i, id := range ids {
		calls.Go(func() {
			noTopics := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
			_, errs[i] = noTopics.RequestWith(ctx, Broker(s, id).WithTimeout(answerTimeout))
		})
	}
	calls.Wait()
	for i, err := range errs {
		if err != nil {
			silent, reason = append(silent, ids[i]), cmp.Or(reason, err.Error())
		}
	}
	return silent, reason
}
