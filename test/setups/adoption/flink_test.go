//go:build kafka

package adoption

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

// TestSearchForOpenTransactions imitates a Flink job that restores while its ids wait for a move. It starts a producer
// for one id after the other, until one gets epoch 0. test/clients/frameworks runs the real job.
func TestSearchForOpenTransactions(t *testing.T) {
	for verb, settings := range map[string]rig.Settings{"take": txnsAtBroker, "give-back": nil} {
		t.Run(verb, func(t *testing.T) {
			g := startGateway(t, settings)
			topic := txnworker.Topic{Broker: string(g.broker.Direct), Name: nameOf(t), Partitions: 1}
			rig.Retry(t, "the topic", func() error { return topic.Create(t.Context(), 1) })
			producer := func(i int, options ...kgo.Opt) *kgo.Client {
				return g.Franz(t, append(options, kgo.TransactionalID(fmt.Sprint(topic.Name, "-", i)), kgo.TransactionTimeout(10*time.Minute))...)
			}
			used := []*kgo.Client{producer(0, kgo.MaxVersions(kversion.V3_7_0())), producer(1)} // transaction versions 1 and 2
			for _, p := range used {
				rig.Check(t, p.BeginTransaction())
				rig.Check(t, p.ProduceSync(t.Context(), &kgo.Record{Topic: topic.Name}).FirstErr())
			}
			out, err := g.Admin("txns", verb, topic.Name+"-.*", "--yes")
			rig.Check(t, err)
			rig.Expect(t, out, "Still waiting: 2 transactional ids")

			for i := range len(used) + 1 {
				_, epoch, err := producer(i).ProducerID(t.Context())
				if isUnused := i == len(used); err != nil || isUnused != (epoch == 0) {
					t.Fatalf("id %d, after %d used ones, has got epoch %d: %v", i, len(used), epoch, err)
				}
			}
			out, err = g.Admin("txns", verb, topic.Name+"-[01]", "--dry-run")
			rig.Check(t, err)
			rig.Expect(t, out, "There is nothing to move")
			rig.Check(t, topic.Check(t.Context(), []int64{0}))
		})
	}
}
