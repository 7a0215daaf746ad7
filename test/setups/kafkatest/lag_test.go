//go:build kafka

package kafkatest

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestLagInSeconds checks the ages that kcoord finds in a real log directly after its start.
func TestLagInSeconds(t *testing.T) {
	s, must := startSidecar(t), outputOf(t)
	topic, client, began := s.newTopic("records").Name, s.Franz(t), time.Now()
	for i := range 100 { // a burst three days ago, and then a record each minute
		age := time.Duration(100-i) * time.Minute
		if i < 40 {
			age = 72 * time.Hour
		}
		client.Produce(t.Context(), &kgo.Record{Topic: topic, Timestamp: began.Add(-age)}, nil)
	}
	rig.Check(t, client.Flush(t.Context()))
	first := kadm.Offsets{}
	first.AddOffset(topic, 0, 10, -1)
	_, err := kadm.NewClient(client).DeleteRecords(t.Context(), first)
	rig.Check(t, err)

	producer := s.Franz(t, kgo.TransactionalID("lag"))
	rig.Check(t, producer.BeginTransaction())
	rig.Check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: 1, Timestamp: began.Add(-time.Minute)}).FirstErr())
	end(t, producer, kgo.TryCommit)
	for range 2 {
		rig.Check(t, producer.BeginTransaction())
		rig.Check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: 1}).FirstErr())
		end(t, producer, kgo.TryAbort)
	}
	for _, age := range []time.Duration{-30 * time.Minute, 20 * time.Minute} {
		rig.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: 2, Timestamp: began.Add(-age)}).FirstErr())
	}
	ends := map[int32]int64{0: 100, 1: 6, 2: 2}
	awaitStableOffsets(t, client, topic, ends)

	groups := map[string]struct {
		partition int32
		offset    int64
		age       time.Duration
	}{
		"deleted": {0, 3, 72 * time.Hour}, "burst": {0, 39, 72 * time.Hour}, "after-burst": {0, 40, time.Hour}, "steady": {0, 90, 10 * time.Minute},
		"current": {0, 100, 0}, "before-marker": {1, 0, time.Minute}, "at-marker": {1, 1, 0},
		"aborted": {1, 2, 0}, "behind-future": {2, 1, 20 * time.Minute},
	}
	for id, g := range groups {
		offsets := kadm.Offsets{}
		for p, offset := range ends {
			if p == g.partition {
				offset = g.offset
			}
			offsets.AddOffset(topic, p, offset, -1)
		}
		rig.Check(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), "lag-"+id, offsets))
	}
	s.CrashAndRestart()

	type row struct {
		LagSeconds *float64 `json:"lag_seconds"`
	}
	for id, g := range groups {
		for precision, command := range map[float64][]string{0.05: {"groups", "list", "--pattern"}, 0.005: {"offsets", "list"}} {
			rig.Retry(t, "the lag of "+id, func() error { // a search may outlast a call
				var listed struct{ Groups, Offsets []row }
				least := (g.age + time.Since(began)).Seconds()
				out := must(s.Admin(append(command, "lag-"+id, "-o", "json")...))
				most := (g.age + time.Since(began)).Seconds()
				rig.Check(t, json.Unmarshal([]byte(out), &listed))
				if listed.Offsets != nil {
					listed.Groups = listed.Offsets[g.partition:]
				}
				got := listed.Groups[0].LagSeconds
				switch tolerance := precision * (most + 10); {
				case got != nil && g.age == 0 && *got == 0:
				case got != nil && g.age > 0 && *got >= least-tolerance && *got <= most+tolerance:
				default:
					return errors.New(out)
				}
				return nil
			})
		}
	}
}
