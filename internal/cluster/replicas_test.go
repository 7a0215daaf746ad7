package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

// oneTopic is a cluster with one topic, and possibly a dead broker.
type oneTopic struct {
	topic kmsg.MetadataResponseTopic
	dead  int32
}

func (c oneTopic) Send(_ context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	if node == c.dead {
		return nil, errors.New("connection refused")
	}
	resp := &kmsg.MetadataResponse{Brokers: make([]kmsg.MetadataResponseBroker, 1)}
	if wantsAll := req.(*kmsg.MetadataRequest).Topics == nil; wantsAll {
		resp.Topics = append(resp.Topics, c.topic)
	}
	return resp, nil
}

func TestReadReplicas(t *testing.T) {
	partition := func(leader int32, inSync ...int32) kmsg.MetadataResponseTopic {
		return kmsg.MetadataResponseTopic{Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: leader, Replicas: []int32{3, 2, 1}, ISR: inSync}}}
	}
	for _, c := range []struct {
		brokers oneTopic
		want    string
	}{
		{oneTopic{topic: partition(1, 1, 2, 3)}, "{1 [] [] } false"},
		{oneTopic{topic: partition(1, 1)}, "{1 [2 3] [] } false"},
		{oneTopic{topic: partition(-1, 1)}, "{1 [1 2 3] [] } false"},
		{oneTopic{topic: partition(1, 1, 2), dead: 2}, "{1 [3] [2] connection refused} false"},
		{oneTopic{topic: partition(1, 1, 2, 3), dead: cluster.AnyBroker}, "{0 [] [] } true"},
		{oneTopic{topic: kmsg.MetadataResponseTopic{ErrorCode: kerr.LeaderNotAvailable.Code}}, "{0 [] [] } true"},
	} {
		r, err := cluster.ReadReplicas(t.Context(), c.brokers)
		if got := fmt.Sprint(r, err != nil); got != c.want {
			t.Errorf("got %s, want %s (%v)", got, c.want, err)
		}
	}
}
