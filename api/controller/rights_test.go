package controller

import (
	"context"
	"crypto/x509"
	"net"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
	"github.com/kcoord/kcoord/api/kafka/hostacl"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

// test/setups/securitytest tests the decisions of a real broker.

// connectTool connects a Kafka client. The settings apply if the port has TLS.
func connectTool(t *testing.T, p *Port, settings ssl.Settings) *brokerConn {
	conn := send(t, p, "")
	if p.options.TLS != nil {
		var err error
		conn, err = ssltest.Open(t, settings).Connect(t.Context(), conn, p.Addr().String())
		check(t, err)
	}
	return &brokerConn{conn, func() {}}
}

func TestRightsWithoutABroker(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	node, alice, anonymous := ca.Settings(t, "node"), ca.Settings(t, "alice"), ssl.Settings{TruststoreLocation: ca.Truststore}
	node.ClientAuth = ssl.ClientAuthRequested
	stores := ssltest.Open(t, node)
	down := func(context.Context, int32, *x509.Certificate) (net.Conn, error) { return nil, net.ErrClosed }
	for name, tc := range map[string]struct {
		options Options
		brokers Brokers
		tool    ssl.Settings
		want    string
	}{
		"unsecured":                    {want: "served"},
		"loopback without a login":     {Options{Authorize: true}, Brokers{SASL: down, Certificate: down}, anonymous, "refused"},
		"no certificate":               {Options{TLS: stores}, Brokers{}, anonymous, "refused"},
		"any trusted certificate":      {Options{TLS: stores}, Brokers{}, alice, "served"},
		"not in the list":              {Options{TLS: stores, Nodes: []string{"User:CN=node"}}, Brokers{}, alice, "refused"},
		"a node":                       {Options{TLS: stores, Authorize: true}, Brokers{SASL: down, Certificate: down}, node, "served"},
		"no listener for certificates": {Options{TLS: stores, Authorize: true}, Brokers{SASL: down}, alice, "refused"},
		"the broker is down":           {Options{TLS: stores, Authorize: true}, Brokers{SASL: down, Certificate: down}, alice, "closed"},
	} {
		p, _ := openWith(t, tc.options, tc.brokers)
		for _, api := range apis[1:] {
			got := "served"
			if resp, err := connectTool(t, p, tc.tool).Ask(kmsg.RequestForKey(api.ApiKey)); err != nil {
				got = "closed"
			} else if reflect.ValueOf(resp).Elem().FieldByName("ErrorCode").Int() == 31 {
				got = "refused"
			}
			if got != tc.want {
				t.Errorf("%s: %s was %s, want %s", name, kmsg.NameForKey(api.ApiKey), got, tc.want)
			}
		}
	}
}

func TestACLsForHostsApplyToTools(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	node := ca.Settings(t, "node")
	node.ClientAuth = ssl.ClientAuthRequested
	stores := ssltest.Open(t, node)
	dial := func(context.Context, int32, *x509.Certificate) (net.Conn, error) {
		near, far := net.Pipe()
		go clustertest.Serve(far, func(call clustertest.Call) bool {
			resp, err := accesstest.Allowing(func(string) bool { return true }).Ask(call.Request)
			return err == nil && call.Reply(resp)
		})
		return near, nil
	}
	for host, isRefused := range map[string]bool{"127.0.0.1": true, "192.0.2.1": false} {
		acls := accesstest.ACLs("allow User:alice * all cluster kafka-cluster", "deny User:alice "+host+" describe cluster kafka-cluster")
		show := upstream.Ask(func(kmsg.Request) (kmsg.Response, error) { return &kmsg.DescribeACLsResponse{Resources: acls}, nil })
		versions := &kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.DescribeACLs.Int16(), MaxVersion: 1}}}
		p, _ := openWith(t, Options{TLS: stores, Authorize: true}, Brokers{
			Certificate: dial, HostACLs: func(context.Context) (*hostacl.Set, error) { return hostacl.Read(show, versions) },
		})
		resp, err := connectTool(t, p, ca.Settings(t, "alice")).Ask(&kmsg.DescribeQuorumRequest{})
		check(t, err)
		if got := resp.(*kmsg.DescribeQuorumResponse).ErrorCode; (got == 31) != isRefused {
			t.Errorf("with a denial for %s, the error code is %d", host, got)
		}
	}
}

func TestEachRequestHasARight(t *testing.T) {
	for _, api := range apis[1:] {
		if _, ok := rights[kmsg.Key(api.ApiKey)]; !ok {
			t.Errorf("%s has no right", kmsg.NameForKey(api.ApiKey))
		}
	}
}
