package admin

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/history/restore"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/lag/timeline"
)

func TestRetentionOfTopics(t *testing.T) {
	w := newHarness(t)
	for topic, configs := range map[string]map[string]*string{
		"short": {"retention.ms": new("60000")}, "endless": {"retention.ms": new("-1")}, "compacted": {"cleanup.policy": new("compact")},
	} {
		if _, err := w.kadm.CreateTopic(t.Context(), 1, 1, configs, topic); err != nil {
			t.Fatal(err)
		}
	}
	topics := map[string]bool{"short": true, "endless": true, "compacted": true}
	known := w.apiBroker.recordRetention(t.Context(), topics, nil)
	for topic := range topics {
		if s := known[topic]; s.Unknown != "" || s.Time != map[string]time.Duration{"short": time.Minute}[topic] {
			t.Errorf("%s: %+v", topic, s)
		}
	}
	w.cluster.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceName: "short", ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		return resp, nil, true
	})
	if got := w.apiBroker.recordRetention(t.Context(), topics, nil); !strings.Contains(got["short"].Unknown, "DescribeConfigs") || got["endless"].Unknown == "" {
		t.Errorf("without the right, or without an answer: %+v", got)
	}
}

func TestFindBlockers(t *testing.T) {
	w := newHarness(t)
	foreign := w.writeForeign("orders", 1)
	w.write("ours", w.initTxnAs("ours", &foreign.ID), 1)
	logs, err := w.apiBroker.logRanges(t.Context(), []string{"orders"})
	at := func(partition int32, offset int64) lag.Position {
		return lag.Position{Partition: timeline.Partition{Topic: "orders", Number: partition}, Offset: offset}
	}
	got := lagSource{w.node, w.apiBroker}.findBlockers(t.Context(), map[lag.Position]bool{at(1, 10): true, at(1, 3): true, at(0, 9): true}, logs)
	if b := got[at(1, 10)]; err != nil || len(got) != 1 || b == nil || b.TransactionalID != "ours" || b.Started.IsZero() {
		t.Error(got, err)
	}
}

func TestFindStanding(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	var samples []history.Event
	for minutes := int64(3); minutes > 0; minutes-- {
		samples = append(samples, history.Event{At: now.Add(-time.Duration(minutes) * time.Minute), Changes: []history.Change{
			{Topic: "t", After: history.Position{Offset: 10 - minutes}}, {Topic: "t", Partition: 1, After: history.Position{Offset: 500}},
		}})
	}
	for offset, want := range map[int64]int32{500: 1, 501: 0} {
		late := []diagnosis.Partition{{Topic: "t", Offset: 10, Committed: now}, {Topic: "t", Number: 1, Offset: offset, Committed: now}}
		p, progress := findStanding(samples, late[0], slices.Values(late), now)
		if p.Number != want || progress.StillSince.Equal(samples[0].At) != (want == 1) {
			t.Errorf("at offset %d: %+v, %+v", offset, p, progress)
		}
	}
}

func TestDescribeOpenAtBroker(t *testing.T) {
	w := newHarness(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(w.cluster.ListenAddrs()...), kgo.TransactionalID("payer"), kgo.TransactionTimeout(10*time.Minute),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: 1}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	listed := []*adminpb.ListedTransaction{{TransactionalId: "payer", State: "Ongoing"}}
	open, err := w.apiBroker.describeOpen(t.Context(), listed)
	if err != nil || len(open) != 1 || !open[0].AtBroker || open[0].GetDeadlineMs()-open[0].GetStartedMs() != 600_000 || len(open[0].Partitions) != 1 {
		t.Fatal(open, err)
	}
	if err := client.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	if open, err := w.apiBroker.describeOpen(t.Context(), listed); err != nil || len(open) != 0 {
		t.Errorf("after the commit: %v, %v", open, err)
	}
}

func TestMistakesInDeletedTopics(t *testing.T) {
	w := newHarness(t)
	var mistakes []restore.Mistake
	for _, c := range []history.Change{{Topic: "orders"}, {Topic: "gone"}, {Topic: "empty", Before: history.Position{TopicID: [16]byte{1}}}} {
		mistakes = append(mistakes, restore.Mistake{Result: restore.Result{Reverses: history.Event{Changes: []history.Change{c}}}})
	}
	got := lagSource{w.node, w.apiBroker}.withoutDeletedTopics(t.Context(), mistakes, nil)
	if len(got) != 1 || got[0].Reverses.Changes[0].Topic != "orders" {
		t.Error(got)
	}
}
