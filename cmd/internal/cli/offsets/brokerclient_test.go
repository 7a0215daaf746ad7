package offsets

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// startAs starts a fake broker. Unless the argument instance is empty, the broker looks like a kcoord: its ApiVersions
// response contains this instance id.
func startAs(t *testing.T, instance string) (address string) {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if instance != "" {
		c.ControlKey(int16(kmsg.ApiVersions), func(req kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
			upstream.SetInstance(resp, instance)
			return resp, nil, true
		})
	}
	return c.ListenAddrs()[0]
}

// TestDialBehindKcoord checks that connections to a broker that advertises kcoord's address go to the address that the
// user gave.
func TestDialBehindKcoord(t *testing.T) {
	front, other, broker := startAs(t, "front"), startAs(t, "other"), startAs(t, "")
	kcoord := &adminpb.DescribeNodeResponse{Instance: "front"}
	b := &brokerClient{address: broker, kcoord: kcoord}
	for to, want := range map[string]string{front: broker, other: other, broker: broker} {
		nc, err := b.dial(t.Context(), to)
		if err != nil {
			t.Fatal(err)
		}
		if got := nc.RemoteAddr().String(); got != want {
			t.Errorf("the connection to %s went to %s, not %s", to, got, want)
		}
		nc.Close()
	}
	b.kcoord = &adminpb.DescribeNodeResponse{Instance: upstream.QuorumPrefix + "a"}
	if _, err := b.dial(t.Context(), startAs(t, b.kcoord.Instance)); !usererror.Is(err) {
		t.Errorf("the sidecar of another broker was accepted: %v", err)
	}
	b = &brokerClient{address: front, kcoord: kcoord}
	if _, err := b.dial(t.Context(), front); !usererror.Is(err) {
		t.Errorf("kcoord was accepted as a broker: %v", err)
	}
}
