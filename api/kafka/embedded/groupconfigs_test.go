package embedded

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

func TestGroupConfigsAreCheckedAndKept(t *testing.T) {
	const name = "consumer.assignment.interval.ms"
	defaults := group.ConsumerSettings{SessionTimeout: time.Minute, HeartbeatInterval: time.Second, AssignmentInterval: time.Second}
	o := Options{Advertised: "127.0.0.1:1", DataDir: t.TempDir(), GroupDefaults: defaults, GroupMax: defaults}
	ask := func(req kmsg.Request) kmsg.Response { // each request has its own start of the broker
		b, err := Start(o)
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		cl, err := kgo.NewClient(kgo.SeedBrokers(o.Advertised), kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) { return b.Dial(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		resp, err := cl.SeedBrokers()[0].Request(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	for value, want := range map[string]int16{"0": 0, "1001": kerr.InvalidConfig.Code, "soon": kerr.InvalidConfig.Code} {
		resp := ask(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
		}}})
		if got := resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode; got != want {
			t.Errorf("%s: error %d, want %d", value, got, want)
		}
	}
	resp := ask(&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g", ConfigNames: []string{name}},
	}})
	if got := resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs; len(got) != 1 || *got[0].Value != "0" || got[0].Source != kmsg.ConfigSourceGroupConfig {
		t.Errorf("after a restart: %+v", got)
	}
}
