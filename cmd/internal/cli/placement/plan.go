// Package placement moves __consumer_offsets and __transaction_state to a chosen set of brokers.
//
// It stores no state. A plan is the difference between the cluster's current state and the goal. So after an interruption, a new
// plan contains the remaining work.
package placement

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

// Kafka's settings that a plan changes.
const (
	CordonKey = "cordoned.log.dirs"
	MinISRKey = cluster.MinISRKey
)

// Goal says which brokers should hold __consumer_offsets and __transaction_state.
type Goal struct {
	Brokers []int32
	Racks   map[int32]string // the rack of each broker
	// Cordon lists the brokers that must be cordoned when the plan is done. Cordoned lists those of them that are cordoned now.
	Cordon, Cordoned []int32
	// Settings contains a broker's settings, which determine how a missing topic is created. If Settings is nil, the plan creates
	// no topic.
	Settings map[string]string
}

// Plan has the changes that reach a goal.
type Plan struct {
	Topics           []Topic
	Uncordon, Cordon []int32
}

// Topic is the plan for one topic. Its old values are 0 if it does not exist.
type Topic struct {
	Name              string
	OldFactor, Factor int
	OldMinISR, MinISR int
	Replicas          map[int32][]int32 // the replicas of each partition once the plan is done
	Moving            []int32           // the partitions that are not in place yet

	toAssign []int32           // the partitions of Moving that Kafka is not already reassigning to the planned replicas
	settings map[string]string // the settings for creating the topic; unset if the topic already exists
}

// IsNew reports whether the plan creates the topic.
func (t Topic) IsNew() bool { return t.OldFactor == 0 }

// IsEmpty reports whether the cluster has reached the goal.
func (p Plan) IsEmpty() bool {
	return len(p.Cordon) == 0 && !slices.ContainsFunc(p.Topics, func(t Topic) bool { return t.Moving != nil || t.MinISR != t.OldMinISR })
}

// Factor returns how many replicas a partition needs: at least Kafka's default of three, if there are enough brokers.
func Factor(current, brokers int) int { return min(max(current, 3), brokers) }

// MinISR returns the min.insync.replicas that a topic needs. The value is at least 2, unless that would block writes while one
// replica is stopped. Followers fetch through the leader's sidecar, so they stop replicating when that sidecar dies. With a value
// of 1, they would drop out of the ISR, and none of them could become the leader.
func MinISR(current, factor int) int { return min(max(current, 2), max(factor-1, 1)) }

// NewPlan compares the cluster with a goal. It changes nothing.
func NewPlan(ctx context.Context, cluster kmsg.Requestor, g Goal) (p Plan, err error) {
	assigns := false
	for _, name := range []string{sidecars.OffsetsTopic, sidecars.TransactionsTopic} {
		partitions, err := readPartitions(ctx, cluster, name)
		if err != nil {
			return p, err
		}
		var t Topic
		switch {
		case partitions != nil:
			t, err = g.planMove(ctx, cluster, name, partitions)
		case g.Settings != nil:
			t, err = g.planCreation(name)
		default:
			continue
		}
		if err != nil {
			return p, err
		}
		p.Topics, assigns = append(p.Topics, t), assigns || t.toAssign != nil
	}
	if assigns { // Kafka assigns no replica to a cordoned broker
		p.Uncordon, p.Cordon = g.Cordoned, g.Cordon
	} else {
		p.Cordon = without(g.Cordon, g.Cordoned)
	}
	return p, nil
}

func (g Goal) planMove(ctx context.Context, cluster kmsg.Requestor, name string, partitions map[int32]partition) (t Topic, err error) {
	t = Topic{Name: name, Replicas: map[int32][]int32{}}
	if t.OldMinISR, err = readMinISR(ctx, cluster, name); err != nil {
		return t, err
	}
	for _, p := range partitions {
		t.OldFactor = max(t.OldFactor, len(p.target))
	}
	t.Factor = Factor(t.OldFactor, len(g.Brokers))
	t.MinISR = MinISR(t.OldMinISR, t.Factor)
	for _, id := range slices.Sorted(maps.Keys(partitions)) {
		p := partitions[id]
		isAssigned := len(p.target) == t.Factor && len(without(p.target, g.Brokers)) == 0
		t.Replicas[id] = p.target
		if isAssigned && !p.isMoving {
			continue
		}
		if !p.hasLeader {
			return t, fmt.Errorf("partition %d of %s has no leader, so Kafka cannot copy it: start the brokers that have its replicas", id, name)
		}
		t.Moving = append(t.Moving, id)
		if !isAssigned {
			t.Replicas[id], t.toAssign = g.spread(id, t.Factor), append(t.toAssign, id)
		}
	}
	return t, nil
}

// planCreation gives a topic the settings that Kafka would give it.
func (g Goal) planCreation(name string) (Topic, error) {
	t := Topic{Name: name, Replicas: map[int32][]int32{}, settings: map[string]string{"cleanup.policy": "compact", "compression.type": "producer"}}
	prefix, minISRKey := "offsets.topic.", MinISRKey
	if name == sidecars.TransactionsTopic {
		prefix, minISRKey = "transaction.state.log.", "transaction.state.log.min.isr"
		t.settings["compression.type"], t.settings["unclean.leader.election.enable"] = "uncompressed", "false"
	}
	number := func(key string) int {
		n, _ := strconv.Atoi(g.Settings[key]) // a missing or invalid value counts as 0
		return n
	}
	partitions, segmentBytes := number(prefix+"num.partitions"), g.Settings[prefix+"segment.bytes"]
	if partitions < 1 || segmentBytes == "" {
		return t, fmt.Errorf("%s does not exist, and the broker does not show its settings %s*: create the topic yourself", name, prefix)
	}
	t.Factor = Factor(number(prefix+"replication.factor"), len(g.Brokers))
	t.MinISR = MinISR(number(minISRKey), t.Factor)
	t.settings["segment.bytes"], t.settings[MinISRKey] = segmentBytes, strconv.Itoa(t.MinISR)
	for id := range int32(partitions) {
		t.Replicas[id], t.Moving = g.spread(id, t.Factor), append(t.Moving, id)
	}
	t.toAssign = t.Moving
	return t, nil
}

// spread returns the replicas of a partition, in as many racks as possible. Kafka prefers the first replica as the leader, so
// spread rotates the first replica among the brokers.
func (g Goal) spread(partition int32, factor int) []int32 {
	var inNewRacks, others []int32
	isUsed := map[string]bool{}
	for i := range g.Brokers {
		broker := g.Brokers[(int(partition)+i)%len(g.Brokers)]
		if isUsed[g.Racks[broker]] {
			others = append(others, broker)
		} else {
			inNewRacks = append(inNewRacks, broker)
		}
		isUsed[g.Racks[broker]] = true
	}
	return slices.Concat(inNewRacks, others)[:factor]
}

func without(all, unwanted []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(all), func(id int32) bool { return slices.Contains(unwanted, id) })
}
