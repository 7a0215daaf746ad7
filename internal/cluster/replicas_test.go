package cluster_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

// oneTopic is a broker whose metadata has only this topic.
type oneTopic kmsg.MetadataResponseTopic

func (t oneTopic) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	return &kmsg.MetadataResponse{Brokers: make([]kmsg.MetadataResponseBroker, 1), Topics: []kmsg.MetadataResponseTopic{kmsg.MetadataResponseTopic(t)}}, nil
}

func TestBrokersOutOfSync(t *testing.T) {
	partition := func(leader int32, inSync ...int32) oneTopic {
		return oneTopic{Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: leader, Replicas: []int32{3, 2, 1}, ISR: inSync}}}
	}
	for want, broker := range map[string]oneTopic{
		"[] false":      partition(1, 1, 2, 3),
		"[2 3] false":   partition(1, 1),
		"[1 2 3] false": partition(-1, 1),
		"[] true":       {ErrorCode: kerr.LeaderNotAvailable.Code},
	} {
		ids, err := cluster.BrokersOutOfSync(t.Context(), broker)
		if got := fmt.Sprint(ids, err != nil); got != want {
			t.Errorf("got %s, want %s (%v)", got, want, err)
		}
	}
}
