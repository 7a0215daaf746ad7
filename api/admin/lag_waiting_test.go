package admin

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
)

// batch is some records of the same age. With an end, they are a transaction.
type batch struct {
	count int
	age   time.Duration
	end   string // "commit", "abort" or "open"
}

// newTopic creates a topic with one partition.
func (w *harness) newTopic(topic string, batches ...batch) {
	w.t.Helper()
	ctx := w.t.Context()
	must := func(err error) {
		if err != nil {
			w.t.Fatal(err)
		}
	}
	_, err := w.kadm.CreateTopic(ctx, 1, 1, nil, topic)
	must(err)
	for _, b := range batches {
		options := []kgo.Opt{kgo.SeedBrokers(w.cluster.ListenAddrs()...), kgo.DefaultProduceTopic(topic)}
		if b.end != "" {
			options = append(options, kgo.TransactionalID(topic))
		}
		client, err := kgo.NewClient(options...)
		must(err)
		w.t.Cleanup(client.Close)
		if b.end != "" {
			must(client.BeginTransaction())
		}
		var records []*kgo.Record
		for range b.count {
			records = append(records, &kgo.Record{Timestamp: time.Now().Add(-b.age)})
		}
		must(client.ProduceSync(ctx, records...).FirstErr())
		if b.end == "commit" || b.end == "abort" {
			must(client.EndTransaction(ctx, b.end == "commit"))
		}
	}
}

// expectLag checks that the list and the description of a group come to show a lag. The age is rounded to ten minutes.
func (w *harness) expectLag(id, want string) *adminpb.DescribedGroup {
	w.t.Helper()
	format := func(records, lost int64, seconds *float64) string {
		if seconds == nil {
			return fmt.Sprintf("%d records, %d lost, unknown", records, lost)
		}
		return fmt.Sprintf("%d records, %d lost, %.0f min", records, lost, 10*math.Round(*seconds/600))
	}
	api := adminpb.NewGroupsClient(dial(w.t, New(Options{Coordinator: w.node, CurrentNode: always(w.node), Broker: w.apiBroker})))
	for attempt := 1; ; attempt++ { // on a busy machine, a call may end before its search
		list, err := api.ListGroups(w.t.Context(), &adminpb.ListGroupsRequest{Lag: true, Pattern: id})
		if err != nil {
			w.t.Fatal(err)
		}
		resp, err := api.DescribeGroups(w.t.Context(), &adminpb.DescribeGroupsRequest{Groups: []string{id}, Offsets: true})
		if err != nil {
			w.t.Fatal(err)
		}
		l, o := list.Groups[0], resp.Groups[0].Offsets[0]
		listed, described := format(l.GetLag(), l.GetLostRecords(), l.LagSeconds), format(max(o.GetLag(), 0), o.GetLostRecords(), o.LagSeconds)
		if listed == want && described == want {
			return resp.Groups[0]
		} else if attempt == 20 {
			w.t.Errorf("%s: listed with %s, and described with %s, not %s", id, listed, described, want)
			return resp.Groups[0]
		}
	}
}

func TestLagCountsWhatWaits(t *testing.T) {
	const hour = time.Hour
	w := newHarness(t)
	for name, tc := range map[string]struct {
		batches       []batch
		start, offset int64
		want          string
	}{
		"marker":            {batches: []batch{{1, hour, "commit"}}, offset: 1, want: "0 records, 0 lost, 0 min"},
		"after-marker":      {batches: []batch{{1, 9 * hour, "commit"}, {20, hour, "commit"}}, offset: 1, want: "22 records, 0 lost, 60 min"},
		"aborted":           {batches: []batch{{1, hour, "commit"}, {3, hour, "abort"}, {40, hour, "abort"}}, offset: 1, want: "0 records, 0 lost, 0 min"},
		"after-aborted":     {batches: []batch{{3, 9 * hour, "abort"}, {1, hour, "commit"}, {1, 0, "abort"}}, offset: 1, want: "7 records, 0 lost, 60 min"},
		"open":              {batches: []batch{{2, hour, "open"}}, want: "2 records, 0 lost, 60 min"},
		"behind-the-future": {batches: []batch{{1, -hour, ""}, {50, hour, ""}}, offset: 1, want: "50 records, 0 lost, 60 min"},
		"in-the-future":     {batches: []batch{{1, -hour, ""}}, want: "1 records, 0 lost, unknown"},
		"deleted":           {batches: []batch{{100, hour, ""}}, start: 100, offset: 10, want: "0 records, 90 lost, 0 min"},
		"deleted-marker":    {batches: []batch{{1, hour, "commit"}}, start: 2, offset: 1, want: "0 records, 0 lost, 0 min"},
		"beyond":            {batches: []batch{{1, hour, ""}}, offset: 2, want: "0 records, 0 lost, unknown"},
		"partly-deleted":    {batches: []batch{{50, 9 * hour, ""}, {50, hour, ""}}, start: 60, offset: 10, want: "40 records, 50 lost, 60 min"},
	} {
		w.newTopic(name, tc.batches...)
		w.deleteRecords(name, tc.start)
		w.commitTo(name, name, 0, tc.offset)
		w.expectLag(name, tc.want)
	}
}

func (w *harness) deleteRecords(topic string, before int64) {
	w.t.Helper()
	first := kadm.Offsets{}
	first.AddOffset(topic, 0, before, -1)
	if _, err := w.kadm.DeleteRecords(w.t.Context(), first); err != nil {
		w.t.Fatal(err)
	}
}

// TestLossOfOffsetsThatWereRead deletes all offsets after kcoord has computed the lag.
func TestLossOfOffsetsThatWereRead(t *testing.T) {
	const hour = time.Hour
	w := newHarness(t)
	for name, tc := range map[string]struct {
		batches       []batch
		end           int64
		before, after string
	}{
		"aborted": {[]batch{{1, hour, "commit"}, {3, hour, "abort"}}, 6, "0 records, 0 lost, 0 min", "0 records, 0 lost, 0 min"},
		"record":  {[]batch{{2, hour, ""}}, 2, "1 records, 0 lost, 60 min", "0 records, 1 lost, 0 min"},
	} {
		w.newTopic(name, tc.batches...)
		w.commitTo(name, name, 0, 1)
		w.expectLag(name, tc.before)
		w.deleteRecords(name, tc.end)
		w.expectLag(name, tc.after)
	}
}

func TestUnknownLagOfGroups(t *testing.T) {
	w := newHarness(t)
	w.commit("beyond", 0, 10)
	w.commit("beyond", 1, 11)
	w.commit("stopped", 0, 0)
	w.commit("two-topics", 0, 10)
	w.newTopic("returns", batch{1, time.Hour, ""})
	w.commitTo("two-topics", "returns", 0, 1)
	w.joinWith("two-topics", kmsg.ConsumerMemberAssignmentTopic{Topic: "orders", Partitions: []int32{0, 1}}, kmsg.ConsumerMemberAssignmentTopic{Topic: "returns", Partitions: []int32{0}})
	conn := dial(t, New(Options{Coordinator: w.node, CurrentNode: always(w.node), Broker: w.apiBroker}))
	list, err := adminpb.NewGroupsClient(conn).ListGroups(t.Context(), &adminpb.ListGroupsRequest{Lag: true})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range [][2]int32{{1, 0}, {0, 1}, {0, 1}} {
		if l := list.Groups[i]; l.GetLag() == 0 && l.LagSeconds != nil || [2]int32{l.GetUnknownPartitions(), l.UncommittedPartitions} != want {
			t.Error(l)
		}
	}
	for isPending := true; isPending; {
		resp, err := adminpb.NewLagsClient(conn).SurveyGroups(t.Context(), &adminpb.SurveyGroupsRequest{})
		if isPending = resp.GetLagPending(); err != nil || !isPending && (resp.Unknown.Count != 3 || resp.Lost.Count != 1) {
			t.Fatal(resp, err)
		}
	}
}

func TestRangeIdentifiesTheLog(t *testing.T) {
	w := newHarness(t)
	w.cluster.ShufflePartitionLeaders()
	if logs, err := w.apiBroker.info.Ranges(t.Context(), []string{"orders"}); err != nil || logs["orders"][0].LeaderEpoch != 1 || logs["orders"][0].TopicID == [16]byte{} {
		t.Error(logs, err)
	}
}

func TestLagOfTopicThatWasLeft(t *testing.T) {
	w := newHarness(t)
	w.newTopic("old", batch{5, time.Hour, ""})
	w.commitTo("g", "old", 0, 0)
	w.commit("g", 0, 10)
	w.commit("g", 1, 10)
	member := w.join("g")
	if d := w.expectLag("g", "0 records, 0 lost, 0 min"); !d.Offsets[0].GetUnsubscribed() || d.Offsets[1].GetUnsubscribed() {
		t.Error(d.Offsets)
	}
	if now, note := w.endOfChart("g"); now.GetLag() != 0 || now.Lag == nil || now.LagSeconds == nil || note != "" {
		t.Errorf("the chart ends with %v: %s", now, note)
	}
	w.leave("g", member)
	w.expectLag("g", "5 records, 0 lost, 60 min")
}

func TestChartOfPartitionWithoutOffset(t *testing.T) {
	w := newHarness(t)
	w.commit("g", 0, 10)
	if now, note := w.endOfChart("g"); now.Lag != nil || note == "" {
		t.Errorf("without lag in the other partition, the chart ends with %v: %s", now, note)
	}
	w.commit("g", 0, 7)
	if now, note := w.endOfChart("g"); now.GetLag() != 3 || note == "" {
		t.Errorf("with lag in the other partition, the chart ends with %v: %s", now, note)
	}
	w.newTopic("other", batch{5, time.Hour, ""})
	w.commit("g", 0, 10)
	w.commit("g", 1, 10)
	w.joinWith("g", kmsg.ConsumerMemberAssignmentTopic{Topic: "other", Partitions: []int32{0}})
	if now, note := w.endOfChart("g"); now.Lag != nil || note == "" {
		t.Errorf("with an assigned topic that has no offsets, the chart ends with %v: %s", now, note)
	}
}

func (w *harness) endOfChart(group string) (now *adminpb.LagPoint, note string) {
	w.t.Helper()
	server := dial(w.t, New(Options{Coordinator: w.node, CurrentNode: always(w.node), Broker: w.apiBroker}))
	chart, err := adminpb.NewLagsClient(server).ListGroupLag(w.t.Context(), &adminpb.ListGroupLagRequest{Group: group})
	if err != nil {
		w.t.Fatal(err)
	}
	return chart.Points[len(chart.Points)-1], chart.GetEndsUnknown()
}

// refuseReads answers each Fetch like a broker at which the account lacks the right Read.
func (w *harness) refuseReads() {
	w.cluster.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		resp := r.ResponseKind().(*kmsg.FetchResponse)
		for _, t := range r.(*kmsg.FetchRequest).Topics {
			refused := kmsg.FetchResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
			for _, p := range t.Partitions {
				refused.Partitions = append(refused.Partitions, kmsg.FetchResponseTopicPartition{Partition: p.Partition, ErrorCode: kerr.TopicAuthorizationFailed.Code})
			}
			resp.Topics = append(resp.Topics, refused)
		}
		return resp, nil, true
	})
}

// From version 11 on, a leader may answer a Fetch with a preferred replica instead of records.
func TestLagWithReplicaSelector(t *testing.T) {
	w := newHarness(t)
	w.cluster.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		return r.ResponseKind(), nil, r.GetVersion() >= 11
	})
	w.newTopic("tx", batch{1, time.Hour, "commit"})
	w.commitTo("g", "tx", 0, 1)
	w.expectLag("g", "0 records, 0 lost, 0 min")
}

func TestLagWithoutRead(t *testing.T) {
	w := newHarness(t)
	w.refuseReads()
	w.newTopic("plain", batch{5, time.Hour, ""})
	w.newTopic("future", batch{1, -time.Hour, ""}, batch{5, time.Hour, ""})
	for topic, want := range map[string]string{"plain": "4 records, 0 lost, 60 min", "future": "5 records, 0 lost, unknown"} {
		w.commitTo(topic, topic, 0, 1)
		if d := w.expectLag(topic, want); !d.Offsets[0].GetReadDenied() {
			t.Errorf("%v does not mention the missing right", d.Offsets)
		}
	}
	if s := new(lag.Cache).Fresh(t.Context(), LagSource(w.node, w.apiBroker)); s.Denied != 2 {
		t.Errorf("%d partitions are denied", s.Denied)
	}
}

func TestMarkerWithoutRead(t *testing.T) {
	w := newHarness(t)
	w.refuseReads()
	w.newTopic("tx", batch{1, time.Hour, "commit"})
	w.newTopic("plain", batch{2, time.Hour, ""})
	w.commitTo("g", "plain", 0, 1)
	w.commitTo("h", "tx", 0, 0)
	for id, want := range map[string]int{"g": 1, "h": 0} {
		w.expectLag(id, fmt.Sprint(2-want, " records, 0 lost, 60 min"))
		if f := w.factsOf(id); f.Unreadable != want || (f.Age >= diagnosis.Late) != (want == 0) || (f.Age > 0) != (want == 0) {
			t.Errorf("%s: %+v", id, f)
		}
	}
}

func TestLagWithoutSeconds(t *testing.T) {
	w := newHarness(t)
	w.apiBroker.SkipAges = true
	w.commit("g", 0, 4)
	w.expectLag("g", "6 records, 0 lost, unknown")
}
