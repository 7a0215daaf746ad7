package server

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

func TestGatewayLeavesNewNamesToBrokersThatVerify(t *testing.T) {
	t.Parallel()
	broker := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.BrokerConfigs(map[string]string{sidecars.VerificationKey: "true"})))
	t.Cleanup(broker.Close)
	n := addNode(t, nil, "gateway.listen=*=127.0.0.1:0 upstream="+broker.ListenAddrs()[0])
	await := func(atBroker bool) {
		t.Helper()
		eventually(t, func() error {
			got, err := adminpb.NewMovesClient(n.conn).DescribeNewNames(t.Context(), &adminpb.DescribeNewNamesRequest{})
			if err != nil || got.NewTxnsAtBroker != atBroker || got.NewGroupsAtBroker != atBroker {
				return cmp.Or(err, fmt.Errorf("got %v", got))
			}
			return nil
		})
	}
	await(true)

	client := must(kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...)))
	defer client.Close()
	must(kadm.NewClient(client).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: sidecars.VerificationKey, Value: new("false")}}))
	must(adminpb.NewSettingsClient(n.conn).ReloadSettings(t.Context(), &adminpb.ReloadSettingsRequest{})) // it reads the brokers' settings at once
	await(false)
}
