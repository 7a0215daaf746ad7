//go:build kafka

package securitytest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// startWithPassword starts a gateway whose password is in a file. The function reload changes it, and returns the command's output.
func (k *cluster) startWithPassword(t *testing.T, i identity) (n *node, reload func(password string) (string, error)) {
	file := filepath.Join(t.TempDir(), "kcoord.yaml")
	write := func(password string) {
		rig.Check(t, os.WriteFile(file, []byte(`upstream.sasl.password: "`+password+`"`), 0o600))
	}
	write(i.password)
	n = newNode(t, k.accountSettings(i))
	delete(n.Settings, "upstream.sasl.password")
	n.Flags = append(n.Flags, "--config", file)
	n.Start()
	return n, func(password string) (string, error) {
		write(password)
		return n.Admin("config", "reload")
	}
}

// transact commits a transaction, and waits for its marker.
func (k *cluster) transact(t *testing.T, n *node, i identity) {
	ctx, topic := testContext(t), unique("output")
	k.createTopics(t, outputPartitions, topic)
	cl := i.client(t, n.at, append(transactional(topic), kgo.UnknownTopicRetries(-1))...)
	rig.Check(t, errors.Join(cl.BeginTransaction(), writeToAll(ctx, cl, topic, topic), cl.EndTransaction(ctx, kgo.TryCommit)))
	k.awaitCommitted(t, topic, map[string]int{topic: outputPartitions})
}

func TestNewPasswordOfTheAccount(t *testing.T) {
	t.Parallel()
	k, i := sharedCluster(), withSCRAM.as(unique("account"))
	k.Grant(t, i.user, rig.AccountRights...)
	setPassword := func(password string) {
		i.password = password
		_, err := k.admin.AlterUserSCRAMs(testContext(t), nil, []kadm.UpsertSCRAM{{User: i.user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
		rig.Check(t, err)
		rig.Retry(t, "the password at the broker", func() error { return i.try(k.at) })
	}
	setPassword("first-secret")
	n, reload := k.startWithPassword(t, i)
	n.AwaitReady()
	if out, err := reload(""); err == nil || !strings.Contains(out, "no setting was changed") {
		t.Errorf("a reload without a password: %v, %s", err, out)
	}
	setPassword("second-secret")
	out, err := reload(i.password)
	if err != nil || strings.Contains(out, "restart") || strings.Contains(out+n.Log(), "-secret") {
		t.Errorf("%v, %s", err, out)
	}
	k.transact(t, n, withPlain)
	n.AwaitLog("has accepted the account's new password")
}

// TestPasswordThatTheBrokerLacks uses short sessions, so that each link has to log in again.
func TestPasswordThatTheBrokerLacks(t *testing.T) {
	t.Parallel()
	k, i := sharedCluster(), withPlain.on("REAUTH").as("kcoord")
	i.password = "outdated"
	n, reload := k.startWithPassword(t, i)
	n.awaitStatus(t, "refused the PLAIN login")
	_, err := reload("kcoord")
	rig.Check(t, err)
	n.AwaitReady()
	_, err = reload("too early")
	rig.Check(t, err)
	n.AwaitLog("so kcoord uses the previous one")
	k.transact(t, n, withPlain.on("REAUTH"))
}
