package scenario

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Coordinator types of FindCoordinator.
const (
	groupCoordinator int8 = iota
	txnCoordinator
)

// topicRef identifies a topic for all request versions.
type topicRef struct {
	name string
	id   [16]byte
}

// createTopic sends CreateTopics. Each setting has the form NAME=VALUE.
func (r *Run) createTopic(version int16, name string, partitions int32, settings ...string) (code int16) {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, partitions, 1
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, t)
	r.Quiet(func() { code = Do[*kmsg.CreateTopicsResponse](r.Conn("admin"), version, req).Topics[0].ErrorCode })
	return code
}

// checkCode ends the scenario after an error code.
func (r *Run) checkCode(action string, code int16) {
	if code != 0 {
		r.Fail("%s: %s", action, showCode(code))
	}
}

func (r *Run) metadata(topic string) (resp *kmsg.MetadataResponse) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	r.Quiet(func() { resp = Do[*kmsg.MetadataResponse](r.Conn("admin"), 12, req) })
	return resp
}

// newTopic creates a topic and waits until all partitions have leaders.
func (r *Run) newTopic(short string, partitions int32) topicRef {
	topic := topicRef{name: r.ID(short)}
	r.checkCode("creating a topic", r.createTopic(7, topic.name, partitions))
	r.UntilStarted("topic "+short+" is ready", func() bool {
		t := r.metadata(topic.name).Topics[0]
		topic.id = t.TopicID
		return t.ErrorCode == 0 && len(t.Partitions) == int(partitions) &&
			!slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.ErrorCode != 0 || p.Leader < 0 })
	})
	r.Label("id of "+short, showUUID(topic.id))
	return topic
}

// deleteTopic deletes a topic and waits until it is gone.
func (r *Run) deleteTopic(t topicRef) {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &t.name}}
	r.Quiet(func() {
		r.checkCode("deleting a topic", Do[*kmsg.DeleteTopicsResponse](r.Conn("admin"), 6, req).Topics[0].ErrorCode)
	})
	r.Until(r.showText(t.name)+" is deleted", func() bool {
		return r.metadata(t.name).Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code
	})
}

// findCoordinator sends FindCoordinator. Versions before 4 take only one key.
func (c *Conn) findCoordinator(version int16, coordinatorType int8, keys ...string) *kmsg.FindCoordinatorResponse {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorType = coordinatorType
	if version < 4 {
		req.CoordinatorKey = keys[0]
	} else {
		req.CoordinatorKeys = keys
	}
	return Do[*kmsg.FindCoordinatorResponse](c, version, req)
}

func (r *Run) awaitGroupCoordinator(group string) {
	r.awaitCoordinator(groupCoordinator, group, func(c *Conn) int16 { return c.fetchAllOffsets(group, false).Groups[0].ErrorCode })
}

func (r *Run) awaitTxnCoordinator(id string) {
	r.awaitCoordinator(txnCoordinator, id, func(c *Conn) int16 { return c.describeTxn(id).TransactionStates[0].ErrorCode })
}

// awaitCoordinator waits until the coordinator of a key is known and has loaded its state.
func (r *Run) awaitCoordinator(coordinatorType int8, key string, probe func(*Conn) int16) {
	loading := []int16{kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code, kerr.NotCoordinator.Code}
	c := r.Conn("admin")
	r.UntilStarted("coordinator of "+r.showText(key)+" answers", func() bool {
		return c.findCoordinator(4, coordinatorType, key).Coordinators[0].ErrorCode == 0 && !slices.Contains(loading, probe(c))
	})
}

// awaitProducerIDs waits until the server assigns producer ids, and the coordinators of some transactional ids have loaded.
func (r *Run) awaitProducerIDs(ids ...string) {
	for _, id := range ids {
		r.awaitTxnCoordinator(id)
	}
	r.UntilStarted("producer ids are given out", func() bool {
		return Wait[*kmsg.InitProducerIDResponse](r.Conn("admin").initID(4, nil, time.Minute, -1, -1)).ErrorCode == 0
	})
}

// configureGroup changes settings of a group. Each has the form NAME=VALUE, or NAME to delete it.
func (r *Run) configureGroup(group string, settings ...string) {
	const groupResource = 32
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: groupResource, ResourceName: group}
	for _, s := range settings {
		name, value, isSet := strings.Cut(s, "=")
		config := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: nullIfEmpty(value)}
		if !isSet {
			config.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		resource.Configs = append(resource.Configs, config)
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, resource)
	r.Quiet(func() {
		r.checkCode("changing settings", Do[*kmsg.IncrementalAlterConfigsResponse](r.Conn("admin"), 1, req).Resources[0].ErrorCode)
	})
	r.Note("%s has %s", r.showText(group), strings.Join(settings, ", "))
}
