package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/panics"
)

// MinISRKey is the topic setting for the number of in-sync replicas that a write with acks=all needs.
const MinISRKey = "min.insync.replicas"

const (
	// answerTimeout is how long a broker may need for a new connection and one request.
	answerTimeout = 5 * time.Second
	// brokersAtOnce limits how many brokers are asked at the same time. That limits memory, because each response describes all
	// topics.
	brokersAtOnce = 16
)

// Replicas describes the partitions of the topics that the account may describe. The lists are sorted.
type Replicas struct {
	Partitions int
	// OutOfSync lists the brokers that host a replica which any broker reports as out of sync. If a partition has no leader, all
	// its replicas count as out of sync, although Kafka may still list one as in sync.
	OutOfSync []int32
	// Silent lists the brokers that do not answer and are not in OutOfSync. Kafka lists a dead broker as in sync until its
	// session ends.
	Silent []int32
	// SilentReason tells why the first broker in Silent does not answer.
	SilentReason string
	// Risks lists the partitions that a broker's restart may make unavailable. It is nil while Silent or OutOfSync lists a
	// broker.
	Risks *RestartRisks
}

// RestartRisks lists the partitions that may become unavailable when one broker restarts, although all their replicas are in
// sync.
type RestartRisks struct {
	Unreplicated []entity.TopicPartition
	// AtMinISR has the partitions whose number of replicas is not above min.insync.replicas. UnknownMinISR has the partitions for
	// which kcoord's account may not read that setting. Both list only partitions with several replicas.
	AtMinISR, UnknownMinISR []entity.TopicPartition
}

// ReadReplicas returns the state of the cluster's replicas. It asks all brokers, because a single one might be fenced, and would
// then answer from its old metadata.
func ReadReplicas(ctx context.Context, s Sender) (r Replicas, err error) {
	live, err := LiveBrokers(ctx, Broker(s, AnyBroker))
	if err != nil {
		return r, fmt.Errorf("asking the broker for the replicas: %w", err)
	}
	v := &replicaView{lags: map[int32]bool{}, replicas: map[entity.TopicPartition]int{}}
	for _, id := range live {
		v.lags[id] = false
	}
	failures := map[int32]error{}
	for unasked := live; len(unasked) > 0; { // an answer may name more brokers
		for i, err := range askEach(unasked, func(id int32) error { return v.ask(ctx, s, id) }) {
			failures[unasked[i]] = err
		}
		unasked = slices.DeleteFunc(slices.Collect(maps.Keys(v.lags)), func(id int32) bool {
			_, wasAsked := failures[id]
			return wasAsked || v.lags[id]
		})
	}
	brokers := slices.Sorted(maps.Keys(v.lags))
	for _, id := range brokers {
		switch {
		case v.lags[id]:
			r.OutOfSync = append(r.OutOfSync, id)
		case failures[id] != nil:
			if r.Silent = append(r.Silent, id); len(r.Silent) == 1 {
				r.SilentReason = failures[id].Error()
			}
		}
	}
	r.Partitions, err = len(v.replicas), v.incomplete
	if err == nil && r.OutOfSync == nil && r.Silent == nil {
		r.Risks, err = v.risks(ctx, s, brokers)
	}
	return r, err
}

func askEach(brokers []int32, ask func(id int32) error) []error {
	errs := make([]error, len(brokers))
	var calls errgroup.Group
	calls.SetLimit(brokersAtOnce)
	for i, id := range brokers {
		calls.Go(func() error {
			errs[i] = panics.Try(func() error { return ask(id) })
			return nil
		})
	}
	_ = calls.Wait() // errs has the failures
	return errs
}

// replicaView merges the brokers' answers about replicas. Where they differ, it keeps the worst one.
type replicaView struct {
	mu         sync.Mutex
	lags       map[int32]bool // for each known broker: whether it has a replica that is out of sync
	replicas   map[entity.TopicPartition]int
	incomplete error
}

func (v *replicaView) ask(ctx context.Context, s Sender, broker int32) error {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, Broker(s, broker).WithTimeout(answerTimeout))
	if err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(resp.Brokers) == 0 {
		v.incomplete = fmt.Errorf("the metadata of broker %d is incomplete", broker)
	}
	note := func(id int32, lags bool) { v.lags[id] = v.lags[id] || lags }
	for _, b := range resp.Brokers {
		note(b.NodeID, false)
	}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); t.Topic == nil || err != nil && len(t.Partitions) == 0 {
			v.incomplete = fmt.Errorf("broker %d cannot describe a topic: %w", broker, cmp.Or(err, errNoAnswer))
			continue
		}
		for _, p := range t.Partitions {
			tp := entity.PartitionOf(*t.Topic, p.Partition)
			if known, has := v.replicas[tp]; !has || len(p.Replicas) < known {
				v.replicas[tp] = len(p.Replicas)
			}
			for _, id := range p.Replicas {
				note(id, p.Leader < 0 || !slices.Contains(p.ISR, id))
			}
		}
	}
	return nil
}

func (v *replicaView) risks(ctx context.Context, s Sender, brokers []int32) (*RestartRisks, error) {
	partitions := slices.SortedFunc(maps.Keys(v.replicas), entity.TopicPartition.Compare)
	var replicated []string
	for _, p := range partitions {
		if v.replicas[p] > 1 {
			replicated = append(replicated, p.Topic)
		}
	}
	minISR, unknown, err := readMinISR(ctx, s, brokers, slices.Compact(replicated))
	if err != nil {
		return nil, err
	}
	r := &RestartRisks{}
	for _, p := range partitions {
		switch replicas := v.replicas[p]; {
		case replicas <= 1:
			r.Unreplicated = append(r.Unreplicated, p)
		case replicas <= minISR[p.Topic]:
			r.AtMinISR = append(r.AtMinISR, p)
		case unknown[p.Topic]:
			r.UnknownMinISR = append(r.UnknownMinISR, p)
		}
	}
	return r, nil
}

// readMinISR returns the highest min.insync.replicas of each topic, because each broker can have its own default.
func readMinISR(ctx context.Context, s Sender, brokers []int32, topics []string) (highest map[string]int, unknown map[string]bool, _ error) {
	if len(topics) == 0 {
		return nil, nil, nil
	}
	highest, unknown = map[string]int{}, map[string]bool{}
	var mu sync.Mutex
	errs := askEach(brokers, func(id int32) error {
		all := readSettings(ctx, Broker(s, id).WithTimeout(answerTimeout), kmsg.ConfigResourceTypeTopic, topics, []string{MinISRKey})
		mu.Lock()
		defer mu.Unlock()
		for topic, known := range all {
			if known.Err != nil && !known.IsRefused {
				return fmt.Errorf("asking broker %d for %s: %w", id, MinISRKey, known.Err)
			}
			n, err := strconv.Atoi(known.Values[MinISRKey])
			highest[topic], unknown[topic] = max(highest[topic], n), unknown[topic] || err != nil
		}
		return nil
	})
	return highest, unknown, cmp.Or(errs...)
}
