package server

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

func TestLimitForAllBrokers(t *testing.T) {
	overrides := map[string]string{"2": "127.0.0.1:2147483647", "3": ""} // broker 4 does not answer
	brokers := cluster.Through(cluster.RequestorFunc(func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
		value, ok := overrides[req.(*kmsg.DescribeConfigsRequest).Resources[0].ResourceName]
		if !ok {
			return nil, io.EOF
		}
		return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{{Configs: []kmsg.DescribeConfigsResponseResourceConfig{
			{Name: "max.connections.per.ip.overrides", Value: &value, Source: kmsg.ConfigSourceStaticBrokerConfig},
		}}}}, nil
	}))
	change := brokersettings.Change{IsForCluster: true, Edits: []brokersettings.Edit{{Key: "max.connections.per.ip", Value: "40"}}}
	for withSidecar, want := range map[int32]string{2: "<nil>", 3: "at broker 3, the broker would accept only 40", 4: "it cannot read the settings of broker 4"} {
		shared := sidecars.SharedPorts{Upstreams: []string{"127.0.0.1:19093"}}
		facts := &sidecars.Facts{Placement: sidecars.Placement{Live: []int32{1, 2, 3, 4}}, Shared: map[int32]sidecars.SharedPorts{1: shared, withSidecar: shared}}
		if got := fmt.Sprint(admitForOthers(t.Context(), brokers, facts, 1, change)); !strings.HasPrefix(got, want) {
			t.Errorf("with a sidecar at broker %d: %s", withSidecar, got)
		}
	}
}
