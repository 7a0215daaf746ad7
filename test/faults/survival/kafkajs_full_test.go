//go:build kafka && full

package survival

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestOpenTransactionsOfKafkaJS changes the coordinator between two requests of a transaction. kafkajs always survives that
// with Kafka alone. In the table, it also meets changes during a request, which it survives only by chance.
func TestOpenTransactionsOfKafkaJS(t *testing.T) {
	for name, start := range map[string]layout{"kafka": kafkaAlone, "gateways": gateways, "coordinator-brokers": coordinatorBrokers} {
		t.Run(name, func(t *testing.T) {
			s := startWorkload(t, start, 1, "^java.copy$") // it shows when a new coordinator works
			s.CreateTopic(t, "open", partitions)
			cmd := apps.Script(t, "kafkajs", "testdata/kafkajs_open", strings.Join(s.Bootstrap(), ","))
			input, err := cmd.StdinPipe()
			rig.Check(t, err)
			producers, rounds := rig.Background(t, "kafkajs", cmd), 0
			awaitOpen := func() {
				rounds++
				rig.Await(t, "open transactions", func() bool { return strings.Count(producers.Log(), "open\n") == rounds || !producers.Runs() })
				if !producers.Runs() {
					t.Fatal("kafkajs has exited")
				}
			}
			awaitOpen()
			for _, change := range []func(index int){s.lead, s.prefer} {
				for _, index := range []int{0, s.victim} {
					change(index)
					s.revive(s.fed.Load() + 3)
					fmt.Fprintln(input)
					awaitOpen()
				}
			}
		})
	}
}
