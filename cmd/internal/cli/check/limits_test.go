package check

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestLimitsOfTheBroker(t *testing.T) {
	const fine = "No limit of connections"
	for _, tc := range []struct {
		settings map[string]string
		quotas   []string // TYPE=NAME KEY; an empty name is the default. The value is 1, or 100 with a name
		ownLimit int      // 0: none
		want     string
	}{
		{want: fine},
		{settings: map[string]string{"max.connections.per.ip": "30"}, want: "Put 127.0.0.1:2147483647 into the broker's max.connections.per.ip.overrides"},
		{settings: map[string]string{"max.connections.per.ip": "30", "max.connections.per.ip.overrides": "::1:4, localhost:2147483647"}, want: fine},
		{settings: map[string]string{"max.connections.per.ip.overrides": "127.0.0.1:7"}, want: "allows 7 connections"},
		{settings: map[string]string{"max.connections": "50"}, want: "max.connections=50"},
		{settings: map[string]string{"max.connections": "500"}, ownLimit: 401, want: "max.connections=500"},
		{settings: map[string]string{"max.connections": "500"}, ownLimit: 400, want: fine},
		{settings: map[string]string{"listener.name.a.max.connection.creation.rate": "5"}, want: "listener.name.a.max.connection.creation.rate=5"},
		{quotas: []string{"client-id= request_percentage"}, want: "request_percentage=1 for client-id=<default>"},
		{quotas: []string{"client-id= request_percentage", "client-id=kcoord request_percentage"}, want: fine},
		{quotas: []string{"user= request_percentage", "client-id=kcoord request_percentage"}, want: "for user=<default>"},
		{quotas: []string{"ip= connection_creation_rate"}, want: "connection_creation_rate=1 for ip=<default>"},
	} {
		addr := startBroker(t, kfake.BrokerConfigs(tc.settings)).ListenAddrs()[0]
		admin, err := kadm.NewOptClient(kgo.SeedBrokers(addr))
		if err != nil {
			t.Fatal(err)
		}
		for _, q := range tc.quotas {
			entity, key, _ := strings.Cut(q, " ")
			kind, name, _ := strings.Cut(entity, "=")
			e, op := kadm.ClientQuotaEntityComponent{Type: kind}, kadm.AlterClientQuotaOp{Key: key, Value: 1}
			if name != "" {
				e.Name, op.Value = &name, 100
			}
			if _, err := admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{Entity: kadm.ClientQuotaEntity{e}, Ops: []kadm.AlterClientQuotaOp{op}}}); err != nil {
				t.Fatal(err)
			}
		}
		admin.Close()
		level := Warn
		if tc.want == fine {
			level = OK
		}
		ownLimit := fmt.Sprint("max.connections=", cmp.Or(tc.ownLimit, unlimited))
		expect(t, run(t, "upstream="+addr, "listen=127.0.0.1:0", "data="+t.TempDir(), ownLimit), level, tc.want)
	}
}
