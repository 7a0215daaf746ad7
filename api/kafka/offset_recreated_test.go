package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/calltest"
	"github.com/kcoord/kcoord/coordinator"
)

func TestFetchByNameAfterRecreationAtBroker(t *testing.T) {
	s := newNodeServer(t, func(o *Options, node *coordinator.Options) { node.Topics = o.Upstream.Topics() })
	s.up.Configure(time.Hour, time.Hour)
	nc, err := s.broker.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	c, direct := s.client(), &client{t: t, nc: nc}
	create := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}}}
	oldID := do[*kmsg.CreateTopicsResponse](direct, 7, create).Topics[0].TopicID
	commit := &kmsg.OffsetCommitRequest{Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{calltest.TopicOf("t", oldID, 0)}}
	if code := do[*kmsg.OffsetCommitResponse](c, 10, commit).Topics[0].Partitions[0].ErrorCode; code != 0 {
		t.Fatal(kerr.ErrorForCode(code))
	}
	do[*kmsg.DeleteTopicsResponse](direct, 4, &kmsg.DeleteTopicsRequest{TopicNames: []string{"t"}})
	do[*kmsg.CreateTopicsResponse](direct, 7, create)

	fetch := &kmsg.OffsetFetchRequest{Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	resp := do[*kmsg.OffsetFetchResponse](c, 7, fetch)
	for deadline := time.Now().Add(patience); resp.ErrorCode == kerr.CoordinatorLoadInProgress.Code && time.Now().Before(deadline); {
		resp = do[*kmsg.OffsetFetchResponse](c, 7, fetch) // each attempt waits for the deletion
	}
	if resp.ErrorCode != 0 || resp.Topics[0].Partitions[0].Offset != -1 {
		t.Errorf("got %+v, want no offset", resp)
	}
}
