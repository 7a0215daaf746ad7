//go:build kafka

package securitytest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/freeport"
)

// accountSettings returns the settings of a gateway with one listener, whose account has an identity.
func accountSettings(t *testing.T, i identity) []string {
	settings := append(account(brokers[0], i), listeners(brokers[0], addresses{i.listener: freeport.Address()}, i.listener)...)
	if i.mechanism == "OAUTHBEARER" {
		settings = append(settings, "upstream.sasl.username=", "upstream.sasl.password=",
			fmt.Sprintf("upstream.sasl.jaas.config=OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=%q;", i.user))
	}
	return append(settings, "gateway.listen="+gatewayPorts())
}

// awaitStatus waits until /readyz contains a text.
func (n *node) awaitStatus(t *testing.T, text string) {
	t.Helper()
	await(t, "/readyz with "+text, func(context.Context) error {
		if page := fmt.Sprint(n.get("/readyz")); !strings.Contains(page, text) {
			return errors.New(page)
		}
		return nil
	})
}

func TestAccountCannotLogIn(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct{ listener, protocol, mechanism string }{
		"refused the PLAIN login":         {"CLIENT", "SASL_PLAINTEXT", "PLAIN"},
		"refused the SCRAM-SHA-512 login": {"SECURE", "SASL_SSL", "SCRAM-SHA-512"},
		"does not offer SCRAM-SHA-256":    {"REAUTH", "SASL_PLAINTEXT", "SCRAM-SHA-256"},
		"listener requires SASL":          {"CLIENT", "PLAINTEXT", ""},
		"listener does not use SASL":      {"PLAINTEXT", "SASL_PLAINTEXT", "PLAIN"},
		"listener uses TLS: set":          {"TLS", "PLAINTEXT", ""},
		"during the TLS handshake":        {"PLAINTEXT", "SSL", ""},
		"refused the TLS connection":      {"TLS", "SSL", ""},
	} {
		t.Run(want, func(t *testing.T) {
			settings := []string{
				"upstream=" + brokers[0].at[c.listener], "upstream.security.protocol=" + c.protocol,
				"listeners=" + strings.Replace(c.protocol, "SSL", "PLAINTEXT", 1) + "://127.0.0.1:0",
			}
			if strings.HasSuffix(c.protocol, "SSL") {
				settings = append(settings, "upstream.ssl.truststore.location="+file("ca.crt"))
			}
			if c.mechanism != "" {
				settings = append(settings, "upstream.sasl.mechanism="+c.mechanism, "upstream.sasl.username=kcoord", "upstream.sasl.password=hunter2")
			}
			n := start(t, settings...)
			if n.awaitStatus(t, want); strings.Contains(n.log(t), "hunter2") {
				t.Error("the log contains the password")
			}
		})
	}
}

// TestAccountLosesRights checks that offsets and markers survive while kcoord cannot see their topic.
func TestAccountLosesRights(t *testing.T) {
	t.Parallel()
	ctx, user, topic := testContext(t), unique("account"), unique("hidden")
	minimal := []right{onTopic("*", kmsg.ACLOperationRead), onCluster(kmsg.ACLOperationClusterAction), onCluster(kmsg.ACLOperationIdempotentWrite)}
	createTopics(t, 1, topic)
	grant(t, user, minimal...)
	n := start(t, append(accountSettings(t, withOAuth.as(user)), "topics.refresh.interval.ms=100")...)
	n.awaitReady(t)
	client := withPlain.client(t, n.at, kgo.TransactionalID(topic), kgo.TransactionTimeout(waitLimit))
	must(t, kadm.NewClient(client).CommitAllOffsets(ctx, topic, kadm.Offsets{topic: {0: {At: 7, LeaderEpoch: -1}}}))
	must(t, client.BeginTransaction())
	must(t, client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr())

	revoke(t, user)
	n.awaitStatus(t, "lacks the right Describe") // kcoord has asked whether the topics were deleted
	must(t, client.EndTransaction(ctx, kgo.TryCommit))
	grant(t, user, minimal...)

	await(t, "the marker", func(ctx context.Context) error {
		if stable, err := admin.ListCommittedOffsets(ctx, topic); stable[topic][0].Offset < 2 {
			return errors.Join(err, errors.New("the transaction is open"))
		}
		return nil
	})
	n.awaitStatus(t, "ok\n")
	if offsets, err := kadm.NewClient(client).FetchOffsets(ctx, topic); offsets[topic][0].At != 7 {
		t.Errorf("offsets %v, %v", offsets, err)
	}
}
