//go:build kafka && full

package kafkatest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestRetiredIDsHoldUpNoRollback retires ids whose producers still run. At transaction.version 0, the broker could not start a
// producer for an id whose record still had version 2.
func TestRetiredIDsHoldUpNoRollback(t *testing.T) {
	b := rig.NewBrokers(t, 1, quickSettings)[0]
	b.Client.Advertised = freeport.Address()
	b.Start()
	s := &sidecar{Node: rig.NewSidecar(b, nil), t: t, broker: b}
	s.Start()
	s.AwaitReady()
	must, topic := outputOf(t), s.newTopic("output")
	var committed []string
	transact := func(producer *kgo.Client, value string) *kgo.Client {
		begin(t, producer, topic.Name, 0, value)
		end(t, producer, kgo.TryCommit)
		committed = append(committed, value)
		return producer
	}
	ids, producers := []string{"old-broker", "old-given", "old-own", "old-taken"}, map[string]*kgo.Client{}
	for _, id := range ids {
		if id != "old-own" {
			transact(b.Direct.Franz(t, kgo.TransactionalID(id)), id+" at the broker")
		}
		producers[id] = transact(s.Franz(t, kgo.TransactionalID(id)), id)
	}
	must(s.Admin("txns", "take", "old-given", "old-taken", "--now", "--yes"))
	must(s.Admin("txns", "give-back", "old-given", "--now", "--yes"))
	rig.Check(t, s.update(downgrade, "transaction.version", 1, false))
	rig.Expect(t, fmt.Sprint(s.update(downgrade, "transaction.version", 0, false)), `In kcoord: .*old-own.*At the brokers: 3 .*kcoord txns retire`)
	rig.Expect(t, must(s.Admin("downgrade", "status")), `(?m)^old-own +kcoord`, `(?m)^old-taken +brokers`)

	rig.Expect(t, must(s.Admin("txns", "retire", "old-.*", "--yes")), `(?m)^old-broker +CompleteCommit +\S+ ago +broker +retire$`, `Retired 4 `)
	rig.Expect(t, must(s.Admin("txns", "list")), `(?m)^old-broker .* ago +broker, retired$`, `(?m)^old-taken .* kcoord, retired$`)
	for id, zombie := range producers {
		for range 2 { // after an abort, the client asks for its next epoch
			if zombie.BeginTransaction() == nil && zombie.ProduceSync(t.Context(), &kgo.Record{Topic: topic.Name, Value: []byte("zombie")}).FirstErr() == nil {
				t.Errorf("the producer of %s has written a record", id)
			}
			_ = zombie.EndTransaction(t.Context(), kgo.TryAbort)
		}
	}
	rig.Check(t, s.update(downgrade, "transaction.version", 0, false))
	rig.Expect(t, must(s.Admin("txns", "give-back", ".*", "--yes")), `Moved 2 transactional ids to the broker\.\n`)
	rig.Expect(t, must(s.Admin("txns", "list", "--owner", "kcoord")), `^no transactions\n`)
	for _, id := range ids {
		transact(s.Franz(t, kgo.TransactionalID(id)), id+" again")
	}
	slices.Sort(committed)
	expectCommitted(t, topic, committed...)
}
