//go:build kafka

package securitytest

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestRollbackReportNeedsRead checks that `kcoord downgrade --source` needs Read on both topics, and no other right.
func TestRollbackReportNeedsRead(t *testing.T) {
	t.Parallel()
	const offsets, transactions = "__consumer_offsets", "__transaction_state"
	k := sharedCluster()
	name, direct := unique("rollback"), k.at["SECURE"]
	k.createTopics(t, 1, name)
	await(t, "a commit", func(ctx context.Context) error {
		return k.admin.CommitAllOffsets(ctx, name, kadm.Offsets{name: {0: {At: 1, LeaderEpoch: -1}}})
	})
	_, _, err := withPlain.as("admin").client(t, k.at, kgo.TransactionalID(name)).ProducerID(testContext(t))
	rig.Check(t, err)

	check := func(source string, more ...string) []string {
		return append([]string{"downgrade", "--to", "3.4.0", "-o", "wide", "--source", source}, more...)
	}
	login := func(user, password string) []string {
		return check(direct, "--command-config", rig.WriteProperties(t, rig.Settings{
			"security.protocol": "SASL_SSL", "ssl.truststore.location": rig.SecuredFile("ca.crt"), "sasl.mechanism": "SCRAM-SHA-512",
			"sasl.jaas.config": fmt.Sprintf("ScramLoginModule required username=%q password=%q;", user, password),
		}))
	}
	expectOutput(t, false, "uses TLS", nil, check(direct)...)
	expectOutput(t, false, "requires SASL", nil, check(k.at["CLIENT"])...)
	expectOutput(t, false, "cannot log in", nil, login("alice", "wrong")...)
	expectOutput(t, false, "does not let this user read "+offsets, nil, login("none", "none")...)
	expectOutput(t, false, name, nil, login("alice", "alice")...)

	user := unique("reader")
	asUser := check(k.at["CLIENT"], "--command-config", rig.WriteProperties(t, rig.Settings{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER",
		"sasl.jaas.config": fmt.Sprintf("OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=%q;", user),
	}))
	k.Grant(t, user, rig.OnTopic(offsets, kmsg.ACLOperationDescribe), rig.OnTopic(transactions, kmsg.ACLOperationDescribe))
	expectOutput(t, false, "does not let this user read "+offsets, nil, asUser...)
	k.Grant(t, user, rig.OnTopic(offsets, kmsg.ACLOperationRead))
	expectOutput(t, false, "does not let this user read "+transactions, nil, asUser...)
	k.Grant(t, user, rig.OnTopic(transactions, kmsg.ACLOperationRead))
	rig.Expect(t, expectOutput(t, false, "is impossible", nil, asUser...), `groups?: [^:]*`+name, `transactional ids?: [^:]*`+name)
}
