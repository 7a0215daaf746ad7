package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/panics"
)

// suspects are the parts of a snapshot that need more facts.
type suspects struct {
	lateTopics map[string]bool
	// late has the late groups whose history matters. positions has the late partitions of those that may have consumers.
	late      []string
	positions map[lag.Position]bool

	hasMembersAtBroker, hasIdleAtBroker bool
	mirrorProblems                      map[string]string
}

func (s lagSource) findSuspects(snapshot *lag.Snapshot) *suspects {
	found := &suspects{lateTopics: map[string]bool{}, positions: map[lag.Position]bool{}, mirrorProblems: map[string]string{}}
	retention := s.node.OffsetsRetention()
	for g := range snapshot.Groups() {
		if g.IsAtBroker {
			found.hasMembersAtBroker = found.hasMembersAtBroker || g.Members > 0
			found.hasIdleAtBroker = found.hasIdleAtBroker || g.Members == 0 && g.IsLate()
		} else if problem := s.node.MirrorStatus(g.ID).Problem; problem != "" {
			found.mirrorProblems[g.ID] = problem
		}
		if !g.IsLate() {
			continue
		}
		for t := range g.Topics() {
			if t.IsLate() {
				found.lateTopics[t.Name] = true
			}
		}
		if g.MayHaveConsumers() {
			found.late = append(found.late, g.ID)
			for p := range g.Late() {
				found.positions[lag.PositionOf(&p)] = true
			}
		} else if g.At().Sub(g.Rebalanced()) < diagnosis.Late {
			found.late = append(found.late, g.ID) // its consumer may crash again and again
		} else if !g.IsAtBroker && g.Rebalanced().IsZero() && (&diagnosis.Retention{Since: g.RetainedSince(), Time: retention}).EndsSoon(g.At()) {
			found.late = append(found.late, g.ID) // it may have had members long after its last commit
		}
	}
	return found
}

// Investigate implements lag.Investigator. With healthy groups, it reads no history and sends at most one request to each broker.
func (s lagSource) Investigate(snapshot *lag.Snapshot, logs lag.Ranges, previous lag.Evidence) lag.Evidence {
	timeout := min(max(computeTimeout-time.Since(snapshot.Began), minEvidenceTimeout), maxEvidenceTimeout)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	found := s.findSuspects(snapshot)
	e := lag.Evidence{OwnRetention: lag.Setting{Time: s.node.OffsetsRetention()}, BrokerRetention: previous.BrokerRetention, MirrorProblems: found.mirrorProblems}
	var (
		wg       sync.WaitGroup
		panicked [5]error
	)
	for i, find := range [len(panicked)]func(){
		func() { e.Pasts, e.Failure = s.readPasts(ctx, snapshot, logs, found.late, previous.Pasts) },
		func() { e.RecordRetention = s.broker.recordRetention(ctx, found.lateTopics, previous.RecordRetention) },
		func() { e.Blockers = s.findBlockers(ctx, found.positions, logs) },
		func() {
			if found.hasIdleAtBroker && !isCurrent(e.BrokerRetention) {
				e.BrokerRetention = s.broker.offsetRetention(ctx, e.BrokerRetention)
			}
		},
		func() {
			if found.hasMembersAtBroker {
				e.Rebalancing = s.findRebalancing(ctx, snapshot, previous.Rebalancing)
			}
		},
	} {
		wg.Go(func() { panicked[i] = panics.Catch(find) })
	}
	wg.Wait()
	e.Failure = cmp.Or(e.Failure, cmp.Or(panicked[:]...))
	return e
}

// findBlockers returns the open transactions at some positions. It leaves out those that the brokers do not report in time. A
// group is then found to be stuck by its commits.
func (s lagSource) findBlockers(ctx context.Context, positions map[lag.Position]bool, logs lag.Ranges) map[lag.Position]*diagnosis.Blocker {
	topics := map[string]bool{}
	for p := range positions {
		topics[p.Topic] = true
	}
	stable, _ := s.broker.stableOffsets(ctx, slices.Collect(maps.Keys(topics)))
	blockers, byPartition, all := map[lag.Position]*diagnosis.Blocker{}, map[entity.TopicPartition]*diagnosis.Blocker{}, &adminpb.DescribedGroup{}
	for p := range positions {
		o, isKnown := stable.Lookup(p.Topic, p.Number)
		end, tp := logs[p.Topic][p.Number].End, entity.PartitionOf(p.Topic, p.Number)
		if !isKnown || o.Err != nil || o.Offset >= end || p.Offset != o.Offset && p.Offset+1 != o.Offset { // see addBlocking
			continue
		}
		if byPartition[tp] == nil {
			byPartition[tp] = &diagnosis.Blocker{ProducerID: -1}
			all.Offsets = append(all.Offsets, &adminpb.PartitionOffset{Topic: p.Topic, Partition: p.Number, Offset: o.Offset, EndOffset: &end})
		}
		blockers[p] = byPartition[tp]
	}
	g := &groups{coordinator: s.node, owners: func() *coordinator.Node { return s.node }, broker: s.broker}
	_ = g.addBlocking(ctx, []*adminpb.DescribedGroup{all}) // after an error, some transactions have no name
	for _, b := range all.Blocking {
		named := diagnosis.Blocker{TransactionalID: b.TransactionalId, ProducerID: b.ProducerId, IsAtBroker: b.AtBroker}
		if b.StartedMs != nil {
			named.Started = time.UnixMilli(*b.StartedMs)
		}
		for _, t := range b.Partitions {
			for _, n := range t.Partitions {
				*byPartition[entity.PartitionOf(t.Topic, n)] = named
			}
		}
	}
	return blockers
}

// findRebalancing returns the broker's groups that rebalance now. If a broker does not answer, its groups are missing.
func (s lagSource) findRebalancing(ctx context.Context, snapshot *lag.Snapshot, previous map[string]lag.Rebalancing) map[string]lag.Rebalancing {
	req := kmsg.NewPtrListGroupsRequest()
	req.StatesFilter = []string{"PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling"}
	found := map[string]lag.Rebalancing{}
	for _, shard := range s.broker.raw.RequestSharded(ctx, req) {
		if shard.Err != nil {
			continue
		}
		for _, l := range shard.Resp.(*kmsg.ListGroupsResponse).Groups {
			g, exists := s.find(snapshot, l.Group)
			if !exists || !g.IsAtBroker || !slices.Contains(req.StatesFilter, l.GroupState) {
				continue
			}
			r, isKnown := previous[l.Group]
			if !isKnown || !r.Previous.Equal(g.Rebalanced()) {
				r = lag.Rebalancing{Since: g.At(), Previous: g.Rebalanced()}
			}
			found[l.Group] = r
		}
	}
	return found
}

func (s lagSource) find(snapshot *lag.Snapshot, id string) (lag.Group, bool) {
	return snapshot.Find(int(coordinator.ShardOf(id, s.Shards())), id)
}

func isCurrent(s lag.Setting) bool { return time.Since(s.ReadAt) < time.Minute }

// recordRetention returns retention.ms of some topics. It asks only for those whose previous answer is old.
func (b *Broker) recordRetention(ctx context.Context, topics map[string]bool, previous map[string]lag.Setting) map[string]lag.Setting {
	const policyKey, timeKey = "cleanup.policy", "retention.ms"
	req, settings := kmsg.NewPtrDescribeConfigsRequest(), map[string]lag.Setting{}
	for topic := range topics {
		settings[topic] = previous[topic]
		if !isCurrent(previous[topic]) {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{policyKey, timeKey},
			})
		}
	}
	if len(req.Resources) == 0 {
		return settings
	}
	resp, err := req.RequestWith(ctx, b.raw)
	for _, r := range req.Resources {
		settings[r.ResourceName] = unanswered(settings[r.ResourceName], err)
	}
	if err != nil {
		return settings
	}
	for _, r := range resp.Resources {
		s := parseRetention(r, timeKey, time.Millisecond)
		if policy := configValue(r, policyKey); policy != "" && !strings.Contains(policy, "delete") {
			s.Time, s.Unknown = 0, ""
		}
		settings[r.ResourceName] = s
	}
	return settings
}

// offsetRetention returns offsets.retention.minutes of one broker.
func (b *Broker) offsetRetention(ctx context.Context, previous lag.Setting) lag.Setting {
	const key = "offsets.retention.minutes"
	metadata, err := b.metadata(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil || len(metadata.Brokers) == 0 {
		return unanswered(previous, err)
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(metadata.Brokers[0].NodeID)), ConfigNames: []string{key}},
	}
	resp, err := req.RequestWith(ctx, b.raw)
	if err != nil || len(resp.Resources) == 0 {
		return unanswered(previous, err)
	}
	return parseRetention(resp.Resources[0], key, time.Minute)
}

// unanswered keeps an earlier answer. The next computation asks again.
func unanswered(previous lag.Setting, err error) lag.Setting {
	if previous.ReadAt.IsZero() {
		previous.Unknown = cmp.Or(errorText(brokerError(err)), "the broker has not reported it")
	}
	return previous
}

func parseRetention(r kmsg.DescribeConfigsResponseResource, key string, unit time.Duration) lag.Setting {
	const century = 100 * 365 * 24 * time.Hour
	s := lag.Setting{ReadAt: time.Now()}
	n, parseErr := strconv.ParseInt(configValue(r, key), 10, 64)
	switch err := kerr.ErrorForCode(r.ErrorCode); {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		s.Unknown = "kcoord's account lacks the right DescribeConfigs on the topic"
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		s.Unknown = "kcoord's account lacks the right DescribeConfigs on the cluster"
	case err != nil:
		s.Unknown = err.Error()
	case parseErr != nil:
		s.Unknown = "the broker has not reported it"
	case n >= 0 && n < int64(century/unit):
		s.Time = time.Duration(max(n, 1)) * unit
	}
	return s
}

func configValue(r kmsg.DescribeConfigsResponseResource, key string) string {
	for _, c := range r.Configs {
		if c.Name == key {
			return orEmpty(c.Value)
		}
	}
	return ""
}
