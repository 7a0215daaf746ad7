//go:build kafka

package securitytest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// accountSettings returns the settings of a gateway with one listener, whose account has an identity.
func (k *cluster) accountSettings(i identity) rig.Settings {
	settings := rig.Merge(account(k.at, i), listeners(k.at, addresses{i.listener: freeport.Address()}))
	if i.mechanism == "OAUTHBEARER" {
		delete(settings, "upstream.sasl.username")
		delete(settings, "upstream.sasl.password")
		settings["upstream.sasl.jaas.config"] = fmt.Sprintf("OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=%q;", i.user)
	}
	settings["gateway.listen"] = k.gatewayPorts()
	return settings
}

// awaitStatus waits until /readyz contains a text.
func (n *node) awaitStatus(t *testing.T, text string) {
	t.Helper()
	rig.Retry(t, "/readyz with "+text, func() error {
		if page := fmt.Sprint(n.Readiness()); !strings.Contains(page, text) {
			return errors.New(page)
		}
		return nil
	})
}

func TestAccountCannotLogIn(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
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
			settings := rig.Settings{
				"upstream": k.at[c.listener], "upstream.security.protocol": c.protocol,
				"listeners": strings.Replace(c.protocol, "SSL", "PLAINTEXT", 1) + "://127.0.0.1:0",
			}
			if strings.HasSuffix(c.protocol, "SSL") {
				settings["upstream.ssl.truststore.location"] = rig.SecuredFile("ca.crt")
			}
			if c.mechanism != "" {
				maps.Copy(settings, rig.Settings{
					"upstream.sasl.mechanism": c.mechanism, "upstream.sasl.username": "kcoord", "upstream.sasl.password": "hunter2",
				})
			}
			n := newNode(t, settings)
			n.Start()
			n.awaitStatus(t, want)
			if strings.Contains(n.Log(), "hunter2") {
				t.Error("the log contains the password")
			}
		})
	}
}

// TestAccountLosesRights checks that offsets and markers survive while kcoord cannot see their topic.
func TestAccountLosesRights(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	ctx, user, topic := testContext(t), unique("account"), unique("hidden")
	k.createTopics(t, 1, topic)
	k.Grant(t, user, rig.AccountRights...)
	n := start(t, k.accountSettings(withOAuth.as(user)), rig.Settings{"topics.refresh.interval.ms": "100"})
	client := withPlain.client(t, n.at, kgo.TransactionalID(topic), kgo.TransactionTimeout(waitLimit))
	rig.Check(t, kadm.NewClient(client).CommitAllOffsets(ctx, topic, kadm.Offsets{topic: {0: {At: 7, LeaderEpoch: -1}}}))
	rig.Check(t, client.BeginTransaction())
	rig.Check(t, client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr())

	k.Revoke(t, user)
	n.awaitStatus(t, "lacks the right Describe") // kcoord has asked whether the topics were deleted
	rig.Check(t, client.EndTransaction(ctx, kgo.TryCommit))
	k.Grant(t, user, rig.AccountRights...)

	await(t, "the marker", func(ctx context.Context) error {
		if stable, err := k.admin.ListCommittedOffsets(ctx, topic); stable[topic][0].Offset < 2 {
			return errors.Join(err, errors.New("the transaction is open"))
		}
		return nil
	})
	rig.Retry(t, "/readyz without the topics", func() error { // the account never has rights on groups
		page, err := n.Readiness()
		if strings.Contains(page, "some topics") {
			return errors.New(page)
		}
		return err
	})
	if offsets, err := kadm.NewClient(client).FetchOffsets(ctx, topic); offsets[topic][0].At != 7 {
		t.Errorf("offsets %v, %v", offsets, err)
	}
}
