package kafka

import (
	"reflect"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

func TestOffsetDelete(t *testing.T) {
	var top int16
	s := newTestServer(t, func(req group.Request) (group.Response, error, bool) {
		resp, _, _ := replyOK(req)
		if top != 0 {
			return group.OffsetsDeleted{OffsetDeleteResponse: &kmsg.OffsetDeleteResponse{ErrorCode: top}}, nil, true
		}
		return resp, nil, true
	})
	s.topic("t")
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = "g"
	for _, topic := range []string{"none", "t"} {
		req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}, {Partition: 9}}})
	}
	for _, topic := range []string{"nor this", "t"} { // the response contains unknown topics even without partitions
		req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: topic})
	}
	// If the request names a topic twice and a partition was refused, the response has the topic once.
	req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 1}}})
	got := do[*kmsg.OffsetDeleteResponse](s.client(), 0, req)
	want := &kmsg.OffsetDeleteResponse{Topics: []kmsg.OffsetDeleteResponseTopic{
		{Topic: "none", Partitions: []kmsg.OffsetDeleteResponseTopicPartition{{Partition: 0, ErrorCode: 3}, {Partition: 9, ErrorCode: 3}}},
		{Topic: "t", Partitions: []kmsg.OffsetDeleteResponseTopicPartition{{Partition: 9, ErrorCode: 3}, {Partition: 0}, {Partition: 1}}},
		{Topic: "nor this"},
	}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v", got)
	}
	r := prometheus.NewRegistry()
	r.MustRegister(s.srv.m.errors)
	if all, err := r.Gather(); err != nil || len(all) != 1 || all[0].Metric[0].Counter.GetValue() != 3 {
		t.Errorf("of three failures %v were counted, %v", all, err)
	}
	top = kerr.GroupIDNotFound.Code
	if got := do[*kmsg.OffsetDeleteResponse](s.client(), 0, req); got.ErrorCode != top || len(got.Topics) != 0 {
		t.Errorf("%+v", got)
	}
}
