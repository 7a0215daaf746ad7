package placement

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var errIncomplete = errors.New("the broker's response is incomplete")

// refusal is an error code with the broker's own explanation.
type refusal struct {
	code    *kerr.Error
	message *string
}

func (r refusal) Unwrap() error { return r.code }

func (r refusal) Error() string {
	if r.message == nil || *r.message == "" {
		return r.code.Message
	}
	return fmt.Sprintf("%s (%s)", r.code.Message, *r.message)
}

func errorOf(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return refusal{kerr.TypedErrorForCode(code), message}
}

type partition struct {
	target    []int32 // the replicas after a running reassignment
	isMoving  bool
	hasLeader bool
}

// readPartitions returns the partitions of a topic, or nil if it does not exist. It lists the reassignments before it reads the
// metadata. In the other order, a reassignment that ends in between would make its old replicas look like part of the target.
func readPartitions(ctx context.Context, cluster kmsg.Requestor, topic string) (map[int32]partition, error) {
	targets, err := readReassignments(ctx, cluster, topic)
	if err != nil {
		return nil, fmt.Errorf("listing the reassignments: %w", err)
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, cluster)
	switch {
	case err != nil:
	case len(resp.Topics) != 1:
		err = errIncomplete
	case resp.Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code:
		return nil, nil
	case len(resp.Topics[0].Partitions) == 0:
		err = cmp.Or(errorOf(resp.Topics[0].ErrorCode, nil), errIncomplete)
	}
	if err != nil {
		return nil, fmt.Errorf("describing %s: %w", topic, err)
	}
	all := map[int32]partition{}
	for _, p := range resp.Topics[0].Partitions {
		target, isMoving := targets[p.Partition]
		if !isMoving {
			target = p.Replicas
		}
		all[p.Partition] = partition{target: target, isMoving: isMoving, hasLeader: p.Leader >= 0}
	}
	return all, nil
}

// readReassignments returns the future replicas of the partitions that Kafka is moving.
func readReassignments(ctx context.Context, cluster kmsg.Requestor, topic string) (map[int32][]int32, error) {
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, cluster)
	if err != nil {
		return nil, err
	}
	targets := map[int32][]int32{}
	for _, t := range resp.Topics {
		if t.Topic != topic {
			continue
		}
		for _, p := range t.Partitions {
			targets[p.Partition] = without(p.Replicas, p.RemovingReplicas)
		}
	}
	return targets, errorOf(resp.ErrorCode, resp.ErrorMessage)
}

// readMinISR returns the min.insync.replicas of a topic.
func readMinISR(ctx context.Context, cluster kmsg.Requestor, topic string) (int, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{MinISRKey}}}
	resp, err := req.RequestWith(ctx, cluster)
	if err == nil && len(resp.Resources) == 1 {
		r := resp.Resources[0]
		for _, c := range r.Configs {
			if c.Name == MinISRKey && c.Value != nil {
				return strconv.Atoi(*c.Value)
			}
		}
		err = errorOf(r.ErrorCode, r.ErrorMessage)
	}
	return 0, fmt.Errorf("reading %s of %s: %w", MinISRKey, topic, cmp.Or(err, errIncomplete))
}

func setConfig(ctx context.Context, cluster kmsg.Requestor, kind kmsg.ConfigResourceType, name, key, value string) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}
	resp, err := req.RequestWith(ctx, cluster)
	if err != nil || len(resp.Resources) != 1 {
		return cmp.Or(err, errIncomplete)
	}
	return errorOf(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

func create(ctx context.Context, cluster kmsg.Requestor, t Topic) error {
	topic := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: -1, ReplicationFactor: -1}
	for _, id := range t.toAssign {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: id, Replicas: t.Replicas[id]})
	}
	for _, key := range slices.Sorted(maps.Keys(t.settings)) {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(t.settings[key])})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, cluster)
	if err != nil || len(resp.Topics) != 1 {
		return cmp.Or(err, errIncomplete)
	}
	return errorOf(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

// reassign asks Kafka to reassign the partitions in t.toAssign. This replaces any running reassignments of these partitions.
func reassign(ctx context.Context, cluster kmsg.Requestor, t Topic) error {
	topic := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: t.Name}
	for _, id := range t.toAssign {
		topic.Partitions = append(topic.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: id, Replicas: t.Replicas[id]})
	}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, cluster)
	if err != nil {
		return err
	}
	err = errorOf(resp.ErrorCode, resp.ErrorMessage)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, errorOf(p.ErrorCode, p.ErrorMessage))
		}
	}
	return err
}
