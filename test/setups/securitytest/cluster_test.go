//go:build kafka

package securitytest

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// waitLimit is the longest time that a test waits for anything.
const waitLimit = 2 * time.Minute

// addresses maps the names of listeners to their addresses.
type addresses map[string]string

func addressesOf(b *rig.Broker) addresses {
	at := addresses{}
	for name, l := range b.Listeners() {
		at[name] = l.Address
	}
	return at
}

// cluster is a Kafka cluster with the users and listeners of rig.Secured.
type cluster struct {
	*rig.Secured
	at        addresses // of the first broker
	hasACLs   bool
	superUser *kgo.Client // connects to the brokers directly
	admin     *kadm.Client
}

// sharedCluster returns the single broker that most tests share.
var sharedCluster = sync.OnceValue(func() *cluster { return newCluster(rig.Shared(), 1, nil).start(rig.Shared()) })

func newCluster(t rig.T, brokers int, settings rig.Settings) *cluster {
	secured := rig.NewSecured(t, brokers, rig.Merge(rig.Settings{
		"offsets.topic.num.partitions": "4", "transaction.state.log.num.partitions": "4",
		"auto.create.topics.enable": "false", "group.initial.rebalance.delay.ms": "0", "num.network.threads": "1",
	}, settings))
	return &cluster{Secured: secured, at: addressesOf(secured.Brokers[0]), hasACLs: settings["authorizer.class.name"] == ""}
}

func (k *cluster) start(t rig.T) *cluster {
	t.Helper()
	k.Start()
	client, err := kgo.NewClient(patientOptions(nil, k.at["PLAINTEXT"])...)
	rig.Check(t, err)
	t.Cleanup(client.Close)
	k.superUser, k.admin = client, kadm.NewClient(client)
	rig.Retry(t, "all brokers to know each other", func() error { // otherwise some would get no partitions
		for _, b := range k.Brokers {
			resp, err := rig.Ask[*kmsg.MetadataResponse](b.Direct, &kmsg.MetadataRequest{Version: 4})
			if len(resp.Brokers) < len(k.Brokers) {
				return errors.Join(err, errors.New("a broker is missing"))
			}
		}
		return nil
	})
	if k.hasACLs {
		k.GrantDefaults(t)
	}
	return k
}

// unique returns a new name, so that tests can run again on the same brokers.
func unique(prefix string) string { return prefix + "-" + rand.Text()[:8] }

// createTopics creates the topics that are missing, and waits until all brokers know them.
func (k *cluster) createTopics(t *testing.T, partitions int, names ...string) {
	t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	await(t, "new topics", func(ctx context.Context) error {
		created, _ := k.admin.CreateTopics(ctx, int32(partitions), 1, nil, names...)
		for _, b := range k.Brokers {
			resp, err := req.RequestWith(ctx, k.superUser.Broker(b.ID))
			if err != nil {
				return err
			}
			for _, topic := range resp.Topics {
				if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
					return errors.Join(err, created.Error())
				}
			}
		}
		ends, err := k.admin.ListEndOffsets(ctx, names...)
		return errors.Join(err, ends.Error())
	})
}

// await is rig.Retry for a function that needs a context.
func await(t *testing.T, goal string, try func(context.Context) error) {
	t.Helper()
	ctx := testContext(t)
	rig.Retry(t, goal, func() error { return try(ctx) })
}

// testContext returns a context that ends after waitLimit.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	t.Cleanup(cancel)
	return ctx
}
