package check

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestDifferencesFromAllBrokers(t *testing.T) {
	b := startBroker(t, kfake.NumBrokers(3))
	b.ControlKey(int16(kmsg.DescribeConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		of, resp := r.(*kmsg.DescribeConfigsRequest).Resources[0], r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		one := kmsg.DescribeConfigsResponseResource{ResourceType: of.ResourceType, ResourceName: of.ResourceName}
		one.Configs = []kmsg.DescribeConfigsResponseResourceConfig{{Name: "transaction.max.timeout.ms", Value: new("3600000")}}
		if of.ResourceName == "2" {
			one.ErrorCode = kerr.UnknownServerError.Code
		}
		resp.Resources = append(resp.Resources, one)
		return resp, nil, of.ResourceName == "1" || of.ResourceName == "2"
	})
	settings := []string{"upstream=" + b.ListenAddrs()[0], "listen=127.0.0.1:0"}
	all := run(t, settings...)
	expect(t, all, OK, "kcoord uses transaction.max.timeout.ms=3600000 (from broker 1); broker 1 has 3600000; broker 0 has 900000.")
	expect(t, all, Warn, "No offset expires, because a broker does not show its offsets.retention.minutes: set it in kcoord")
	expect(t, all, Warn, "cannot be read (2), so kcoord cannot tell")
	expect(t, run(t, append(settings, "transaction.max.timeout.ms=900000")...), Warn, "broker 0 has 900000. So kcoord is stricter")
}
