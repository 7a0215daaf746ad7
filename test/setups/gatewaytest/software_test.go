//go:build kafka

package gatewaytest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestTelemetryBySoftware subscribes to the metrics of one library (KIP-714). The broker must recognize its clients.
func TestTelemetryBySoftware(t *testing.T) {
	g := startGateway(t, "telemetry", 1, 1)
	subscribe := func(op kmsg.IncrementalAlterConfigOp) {
		resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: "library",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "metrics", Op: op, Value: new("wanted")},
				{Name: "match", Op: op, Value: new("client_software_name=library,client_software_version=1.2")},
			},
		}}}).RequestWith(t.Context(), g.client())
		rig.Check(t, err)
		rig.Check(t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	}
	subscribe(kmsg.IncrementalAlterConfigOpSet)
	defer subscribe(kmsg.IncrementalAlterConfigOpDelete)
	rig.Retry(t, "the subscription", func() error {
		conn, err := rawclient.Dial(g.ports[2])
		if err != nil {
			return err
		}
		defer conn.Close()
		hello := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "library", ClientSoftwareVersion: "1.2"}
		if _, err := rawclient.Do(conn, hello, kmsg.NewPtrApiVersionsResponse()); err != nil {
			return err
		}
		resp, err := rawclient.Do(conn, kmsg.NewPtrGetTelemetrySubscriptionsRequest(), kmsg.NewPtrGetTelemetrySubscriptionsResponse())
		if err == nil && !slices.Contains(resp.RequestedMetrics, "wanted") {
			return fmt.Errorf("the broker asks for the metrics %v", resp.RequestedMetrics)
		}
		return err
	})
}
