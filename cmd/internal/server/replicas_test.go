package server

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

func TestRoundsOfWaitShareConnections(t *testing.T) {
	t.Parallel()
	brokers := must(kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(1, "orders"), kfake.BrokerConfigs(map[string]string{"min.insync.replicas": "3"})))
	t.Cleanup(brokers.Close)
	n := startQuorum(t, "gateway.listen=0=127.0.0.1:0,1=127.0.0.1:0,2=127.0.0.1:0 upstream="+brokers.ListenAddrs()[0])[0]
	var handshakes atomic.Int32
	brokers.ControlKey(kmsg.ApiVersions.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		brokers.KeepControl()
		handshakes.Add(1)
		return nil, nil, false
	})
	const rounds = 100
	for range rounds {
		r := must(adminpb.NewNodeClient(n.conn).DescribeNode(t.Context(), &adminpb.DescribeNodeRequest{Replicas: true})).GetReplicas()
		if risks := r.GetRestartRisks().GetAtMinIsr(); len(risks) != 1 || risks[0].GetTopic() != "orders" {
			t.Fatalf("the replicas are %v", r)
		}
	}
	if got := handshakes.Load(); got >= rounds {
		t.Errorf("%d rounds have opened %d connections", rounds, got)
	}
}
