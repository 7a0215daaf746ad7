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

// view is what one broker says about a cluster with one topic.
type view struct {
	brokers     []int32
	topic       kmsg.MetadataResponseTopic
	minISR      string
	settingsErr *kerr.Error
}

// views has the brokers that answer. Broker 1 is the first one that kcoord asks.
type views map[int32]view

func (all views) Send(_ context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	v, isAlive := all[max(node, 1)]
	if !isAlive {
		return nil, errors.New("connection refused")
	}
	metadata, isMetadata := req.(*kmsg.MetadataRequest)
	if !isMetadata {
		r := kmsg.DescribeConfigsResponseResource{Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: cluster.MinISRKey, Value: &v.minISR}}}
		if v.settingsErr != nil {
			r.ErrorCode = v.settingsErr.Code
		}
		return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{r}}, nil
	}
	resp := &kmsg.MetadataResponse{}
	for _, id := range v.brokers {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: id})
	}
	if metadata.Topics == nil {
		resp.Topics = append(resp.Topics, v.topic)
	}
	return resp, nil
}

func TestReadReplicas(t *testing.T) {
	three := []int32{3, 2, 1}
	shows := func(replicas []int32, leader int32, inSync ...int32) view {
		partitions := []kmsg.MetadataResponseTopicPartition{{Leader: leader, Replicas: replicas, ISR: inSync}}
		return view{brokers: three, topic: kmsg.MetadataResponseTopic{Topic: new("t"), Partitions: partitions}, minISR: "2"}
	}
	with := func(v view, change func(*view)) view {
		change(&v)
		return v
	}
	agree := func(v view) views { return views{1: v, 2: v, 3: v} }
	well := shows(three, 1, 1, 2, 3)
	for name, c := range map[string]struct {
		brokers views
		want    string
	}{
		"all is well":                {agree(well), "1 [] [] &{[] [] []}"},
		"replicas lag":               {agree(shows(three, 1, 1)), "1 [2 3] [] <nil>"},
		"no leader":                  {agree(shows(three, -1, 1)), "1 [1 2 3] [] <nil>"},
		"a dead broker":              {views{1: shows(three, 1, 1, 2)}, "1 [3] [2]connection refused <nil>"},
		"no broker":                  {views{}, "error"},
		"an unreadable topic":        {agree(with(well, func(v *view) { v.topic = kmsg.MetadataResponseTopic{ErrorCode: kerr.LeaderNotAvailable.Code} })), "error"},
		"the first broker is fenced": {views{1: well, 2: shows(three, 2, 2, 3), 3: shows(three, 2, 2, 3)}, "1 [1] [] <nil>"},
		"only a broker that the first one lacks is up to date": {
			views{1: well, 2: with(well, func(v *view) { v.brokers = []int32{2, 4} }), 3: well, 4: shows(three, 2, 2, 3)}, "1 [1] [] <nil>",
		},
		"one replica":                     {agree(shows([]int32{2}, 2, 2)), "1 [] [] &{[t-0] [] []}"},
		"as many as min.insync.replicas":  {agree(shows([]int32{1, 2}, 1, 1, 2)), "1 [] [] &{[] [t-0] []}"},
		"one broker has a higher default": {views{1: well, 2: well, 3: with(well, func(v *view) { v.minISR = "3" })}, "1 [] [] &{[] [t-0] []}"},
		"the settings are hidden":         {agree(with(well, func(v *view) { v.settingsErr = kerr.TopicAuthorizationFailed })), "1 [] [] &{[] [] [t-0]}"},
		"the settings are not answered":   {agree(with(well, func(v *view) { v.settingsErr = kerr.RequestTimedOut })), "error"},
	} {
		r, err := cluster.ReadReplicas(t.Context(), c.brokers)
		got := fmt.Sprintf("%d %v %v%s %v", r.Partitions, r.OutOfSync, r.Silent, r.SilentReason, r.Risks)
		if err != nil {
			got = "error"
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s (%v)", name, got, c.want, err)
		}
	}
}
