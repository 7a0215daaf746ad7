package placement

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

// fakeKafka needs 2 s to learn of a lifted cordon, and five minutes for a reassignment.
type fakeKafka struct {
	t        *testing.T
	topics   map[string]*fakeTopic
	cordons  map[string]string // by broker
	liftedAt time.Time
	before   func(kmsg.Request) error
}

type fakeTopic struct {
	replicas, targets map[int32][]int32
	movedAt           time.Time
	settings          map[string]string
}

// newKafka has __consumer_offsets on broker 1, no __transaction_state, and the cordoned brokers 2 to 4.
func newKafka(t *testing.T) *fakeKafka {
	offsets := &fakeTopic{replicas: map[int32][]int32{0: {1}, 1: {1}}, targets: map[int32][]int32{}, settings: map[string]string{MinISRKey: "1"}}
	return &fakeKafka{t: t, topics: map[string]*fakeTopic{sidecars.OffsetsTopic: offsets}, cordons: map[string]string{"2": "*", "3": "*", "4": "*"}}
}

func (k *fakeKafka) goal() Goal {
	g := Goal{Brokers: []int32{2, 3, 4}, Cordon: []int32{2, 3, 4}, Settings: map[string]string{"transaction.state.log.num.partitions": "1", "transaction.state.log.segment.bytes": "9"}}
	g.Cordoned = slices.DeleteFunc(slices.Clone(g.Brokers), func(id int32) bool { return k.cordons[fmt.Sprint(id)] == "" })
	return g
}

func (k *fakeKafka) refuses(replicas []int32) int16 {
	if time.Since(k.liftedAt) < 2*time.Second || len(without(replicas, k.goal().Cordoned)) < len(replicas) {
		return kerr.InvalidReplicaAssignment.Code
	}
	return 0
}

func (k *fakeKafka) finishMoves() {
	for name, t := range k.topics {
		for id := range t.replicas {
			if t.targets[id] != nil && time.Since(t.movedAt) > 5*time.Minute {
				t.replicas[id] = t.targets[id]
				delete(t.targets, id)
			}
			if needed, _ := strconv.Atoi(t.settings[MinISRKey]); needed > len(t.replicas[id]) {
				k.t.Errorf("%s needs %d replicas, but has %v", name, needed, t.replicas[id])
			}
		}
	}
}

func (k *fakeKafka) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	if k.before != nil {
		if err := errors.Join(k.before(request), ctx.Err()); err != nil {
			return nil, err
		}
	}
	k.finishMoves()
	switch req := request.(type) {
	case *kmsg.MetadataRequest:
		topic := kmsg.MetadataResponseTopic{ErrorCode: kerr.UnknownTopicOrPartition.Code}
		if t := k.topics[*req.Topics[0].Topic]; t != nil {
			topic.ErrorCode = 0
			for id, replicas := range t.replicas {
				topic.Partitions = append(topic.Partitions, kmsg.MetadataResponseTopicPartition{Partition: id, Replicas: slices.Concat(t.targets[id], without(replicas, t.targets[id]))})
			}
		}
		return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{topic}}, nil
	case *kmsg.ListPartitionReassignmentsRequest:
		resp := &kmsg.ListPartitionReassignmentsResponse{}
		for name, t := range k.topics {
			topic := kmsg.ListPartitionReassignmentsResponseTopic{Topic: name}
			for id, target := range t.targets {
				old := without(t.replicas[id], target)
				topic.Partitions = append(topic.Partitions, kmsg.ListPartitionReassignmentsResponseTopicPartition{Partition: id, Replicas: slices.Concat(target, old), RemovingReplicas: old})
			}
			resp.Topics = append(resp.Topics, topic)
		}
		return resp, nil
	case *kmsg.DescribeConfigsRequest:
		configs := []kmsg.DescribeConfigsResponseResourceConfig{{Name: MinISRKey, Value: new(k.topics[req.Resources[0].ResourceName].settings[MinISRKey])}}
		return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{{Configs: configs}}}, nil
	case *kmsg.IncrementalAlterConfigsRequest:
		name, c := req.Resources[0].ResourceName, req.Resources[0].Configs[0]
		if c.Name == CordonKey {
			k.cordons[name], k.liftedAt = *c.Value, time.Now()
		} else {
			k.topics[name].settings[c.Name] = *c.Value
		}
		return &kmsg.IncrementalAlterConfigsResponse{Resources: make([]kmsg.IncrementalAlterConfigsResponseResource, 1)}, nil
	case *kmsg.AlterPartitionAssignmentsRequest:
		t := k.topics[req.Topics[0].Topic]
		for _, p := range req.Topics[0].Partitions {
			if code := k.refuses(p.Replicas); code != 0 {
				return &kmsg.AlterPartitionAssignmentsResponse{ErrorCode: code}, nil
			}
			t.targets[p.Partition], t.movedAt = p.Replicas, time.Now()
		}
	case *kmsg.CreateTopicsRequest:
		t := &fakeTopic{replicas: map[int32][]int32{}, targets: map[int32][]int32{}, settings: map[string]string{}}
		for _, p := range req.Topics[0].ReplicaAssignment {
			t.replicas[p.Partition] = p.Replicas
		}
		for _, c := range req.Topics[0].Configs {
			t.settings[c.Name] = *c.Value
		}
		code := k.refuses(t.replicas[0])
		if code == 0 {
			k.topics[req.Topics[0].Topic] = t
		}
		return &kmsg.CreateTopicsResponse{Topics: []kmsg.CreateTopicsResponseTopic{{ErrorCode: code}}}, nil
	}
	return request.ResponseKind(), nil
}

func (k *fakeKafka) place(ctx context.Context, g Goal) error {
	p, err := NewPlan(ctx, k, g)
	if err != nil {
		return err
	}
	return p.Apply(ctx, k, func(int, int) {})
}

func (k *fakeKafka) expect(g Goal, want string) {
	k.t.Helper()
	if err := k.place(k.t.Context(), g); err != nil {
		k.t.Fatal(err)
	}
	offsets, txns := k.topics[sidecars.OffsetsTopic], k.topics[sidecars.TransactionsTopic]
	got := fmt.Sprintf("%v %s %v %s %v", offsets.replicas, offsets.settings[MinISRKey], txns.replicas, txns.settings[MinISRKey], k.goal().Cordoned)
	if got != want {
		k.t.Errorf("got %s, want %s", got, want)
	}
}

const placed = "map[0:[2 3 4] 1:[3 4 2]] 2 map[0:[2 3 4]] 2 [2 3 4]"

func TestThereAndBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKafka(t)
		k.expect(k.goal(), placed)
		const settings = "map[cleanup.policy:compact compression.type:uncompressed min.insync.replicas:2 segment.bytes:9 unclean.leader.election.enable:false]"
		if got := fmt.Sprint(k.topics[sidecars.TransactionsTopic].settings); got != settings {
			t.Errorf("the new topic has %s", got)
		}
		if p, err := NewPlan(t.Context(), k, k.goal()); err != nil || !p.IsEmpty() {
			t.Errorf("the next plan is %+v (%v)", p, err)
		}
		k.expect(Goal{Brokers: []int32{1}}, "map[0:[1] 1:[1]] 1 map[0:[1]] 1 [2 3 4]")
	})
}

func TestNextRunContinues(t *testing.T) {
	for last := range 25 {
		for _, isKilled := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				k, sent := newKafka(t), 0
				ctx, interrupt := context.WithCancel(t.Context())
				defer interrupt()
				k.before = func(kmsg.Request) error {
					if sent == last {
						interrupt()
					}
					sent++
					if isKilled {
						return ctx.Err()
					}
					return nil
				}
				if err := k.place(ctx, k.goal()); err == nil || !isKilled && len(k.goal().Cordoned) != 3 {
					t.Errorf("an interrupt after %d requests leaves the error %v and the cordons %v", last, err, k.cordons)
				}
				k.before = nil
				k.expect(k.goal(), placed)
			})
		}
	}
}

func TestCanceledReassignmentIsNoSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKafka(t)
		k.before = func(kmsg.Request) error { clear(k.topics[sidecars.OffsetsTopic].targets); return nil }
		if err := k.place(t.Context(), k.goal()); !strings.Contains(fmt.Sprint(err), "[1] instead of [2 3 4]") {
			t.Errorf("got %v", err)
		}
	})
}

func TestReplicasUseAllRacks(t *testing.T) {
	g := Goal{Brokers: []int32{1, 2, 3, 4, 5}, Racks: map[int32]string{1: "a", 2: "a", 3: "b", 4: "b", 5: "c"}}
	if got := fmt.Sprint(g.spread(0, 3), g.spread(3, 4)); got != "[1 3 5] [4 5 1 2]" {
		t.Errorf("got %s", got)
	}
}
