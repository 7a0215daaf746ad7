//go:build kafka && full

package securitytest

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestShutdownServesFollowersWithSASL stops a sidecar while records with acks=all wait for a follower that has logged in.
func TestShutdownServesFollowersWithSASL(t *testing.T) {
	brokers := rig.NewBrokers(t, 2, rig.Settings{
		"inter.broker.listener.name": "CLIENT", "sasl.mechanism.inter.broker.protocol": "PLAIN", "broker.session.timeout.ms": "60000",
		"listener.name.client.sasl.enabled.mechanisms": "PLAIN",
		"listener.name.client.plain.sasl.jaas.config":  `org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="a" user_a="a";`,
	})
	for _, b := range brokers {
		b.Client.Name, b.Client.Protocol = "CLIENT", "SASL_PLAINTEXT"
	}
	n := rig.NewSidecar(brokers[0], rig.Settings{
		"upstream.security.protocol": "SASL_PLAINTEXT", "upstream.sasl.mechanism": "PLAIN", "upstream.sasl.username": "a", "upstream.sasl.password": "a",
	})
	brokers.Start()
	n.Start()
	topic := rig.NewSite(brokers, nil).CreateTopic(t, "records", 1)
	var written atomic.Int64
	for range 8 {
		client := n.Franz(t, kgo.SASL(plain.Auth{User: "a", Pass: "a"}.AsMechanism()), kgo.ProducerLinger(0))
		rig.InBackground(t, func(ctx context.Context) {
			for ctx.Err() == nil {
				if client.ProduceSync(ctx, &kgo.Record{Topic: topic.Name}).FirstErr() == nil {
					written.Add(1)
				}
			}
		})
	}
	for range 3 {
		before := written.Load()
		rig.Await(t, "more records", func() bool { return written.Load() > before+100 })
		n.Stop()
		if strings.Contains(n.Log(), "shutdown.timeout.ms had passed") {
			t.Error("the sidecar has waited for a request that could not end")
		}
		n.Start()
	}
}
