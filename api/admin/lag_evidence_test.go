package admin

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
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
	topics := []string{"short", "endless", "compacted"}
	known := w.apiBroker.info.RecordRetention(t.Context(), topics)
	for _, topic := range topics {
		if s := known[topic]; s.Unknown != "" || s.Time != map[string]time.Duration{"short": time.Minute}[topic] {
			t.Errorf("%s: %+v", topic, s)
		}
	}
	w.cluster.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "short", ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		return resp, nil, true
	})
	if got := topicinfo.New(w.apiBroker.raw).RecordRetention(t.Context(), topics); !strings.Contains(got["short"].Unknown, "DescribeConfigs") || got["endless"].Unknown == "" {
		t.Errorf("without the right, or without an answer: %+v", got)
	}
}

func TestFindBlockers(t *testing.T) {
	w := newHarness(t)
	foreign := w.writeForeign("orders", 1)
	w.write("ours", w.initTxnAs("ours", &foreign.ID), 1)
	w.commit("blocked", 1, 9)
	w.commit("behind", 1, 3)
	w.commit("elsewhere", 0, 9)
	if b := w.factsOf("blocked").Blocker; b == nil || b.TransactionalID != "ours" || b.Started.IsZero() {
		t.Errorf("the blocker is %+v", b)
	}
	for _, id := range []string{"behind", "elsewhere"} {
		if b := w.factsOf(id).Blocker; b != nil {
			t.Errorf("%s waits for %+v", id, b)
		}
	}
}

// factsOf returns the facts for the findings of a group.
func (w *harness) factsOf(id string) diagnosis.Facts {
	s := new(lag.Cache).Fresh(w.t.Context(), LagSource(w.node, w.apiBroker))
	g, _ := s.Find(int(coordinator.ShardOf(id, int(w.node.Partitions()))), id)
	return s.Facts(&g)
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
	listed := []string{"payer"}
	open, err := describeOpen(t.Context(), w.apiBroker.info, listed)
	if err != nil || len(open) != 1 || !open[0].AtBroker || open[0].GetDeadlineMs()-open[0].GetStartedMs() != 600_000 || len(open[0].Partitions) != 1 {
		t.Fatal(open, err)
	}
	if err := client.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	if open, err := describeOpen(t.Context(), w.apiBroker.info, listed); err != nil || len(open) != 0 {
		t.Errorf("after the commit: %v, %v", open, err)
	}
}
