//go:build kafka && full

package kafkatest

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestDowngradesAfterTakes follows the advice about the records that takes leave at the broker.
func TestDowngradesAfterTakes(t *testing.T) {
	b := rig.NewBrokers(t, 1, quickSettings)[0]
	s := startOwnSidecar(t, b, rig.Settings{"offsets.mirror.enable": "false", "broker.groups": ".*", "broker.transactional.ids": ".*"})
	must, topic := outputOf(t), s.newTopic("records")
	join := func(p rig.Protocol) {
		member := s.Franz(t, p.Franz(kgo.ConsumerGroup("modern"), kgo.ConsumeTopics(topic.Name))...)
		defer member.Close()
		p.AwaitGroup(t, member, "modern")
	}
	transact := func(id, value string) {
		producer := s.Franz(t, kgo.TransactionalID(id))
		defer producer.Close()
		begin(t, producer, topic.Name, 0, value)
		end(t, producer, kgo.TryCommit)
	}

	// Without the mirror, the broker keeps its consumer group until the give-back.
	join(rig.Consumer)
	rig.Retry(t, "a commit", func() error { return s.Commit("modern", topic.Name, 0) })
	must(s.Admin("groups", "take", "modern", "--yes"))
	join(rig.Classic)
	rig.Expect(t, fmt.Sprint(s.update(downgrade, "group.version", 0, false)), `At the brokers: .*modern`)
	rig.Expect(t, must(s.Admin("downgrade", "status")), `(?m)^modern +brokers`, `kcoord\s+groups\s+give-back`)
	must(s.Admin("groups", "give-back", "modern", "--yes"))
	rig.Check(t, s.update(downgrade, "group.version", 0, false))
	join(rig.Classic)

	// After a forced downgrade, the first give-back blocks the id at the broker. The second one waits for the producer,
	// and takes longer than kcoord delays a response. The producer must start all the same.
	transact("taken", "a")
	transact("left", "a2")
	must(s.Admin("txns", "take", "taken", "--now", "--yes"))
	rig.Check(t, s.update(unsafe, "transaction.version", 0, false))
	s.expectLevels("transaction.version", 0, "0")
	transact("taken", "b")
	giveBack := func() (string, error) { return s.Admin("txns", "give-back", "taken", "--now", "--yes") }
	const advice = `upgrade\s+that\s+feature\s+to\s+1,\s+and\s+restart\s+the\s+brokers`
	rig.Expect(t, fmt.Sprint(giveBack()), advice)
	must(s.Admin("txns", "give-back", "taken", "--yes"))
	transact("taken", "c")
	rig.Expect(t, must(s.Admin("txns", "describe", "taken")), advice)
	rig.Expect(t, fmt.Sprint(s.Admin("txns", "take", "left", "--now", "--yes")), advice) // the broker refuses the fence
	rig.Check(t, s.update(upgrade, "transaction.version", 1, false))
	b.Stop()
	b.Start()
	rig.Retry(t, "the give-back", func() error { _, err := giveBack(); return err })
	transact("taken", "d")
	expectCommitted(t, topic, "a", "a2", "b", "c", "d")
}
