package admin

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/lags"
	"github.com/kcoord/kcoord/internal/model/entity"
)

func withoutFindings(response string) string {
	return regexp.MustCompile(`,"findings":\[.*?}]|,"judged":true`).ReplaceAllString(response, "")
}

func TestListGroupsWithLag(t *testing.T) {
	t.Parallel()
	w := newHarness(t)
	w.commit("late", 0, 4)
	w.commit("late", 1, 5)
	w.commit("beyond", 0, 15)
	w.commit("beyond", 1, 9)
	got := withoutFindings(w.call("Groups/ListGroups", `{"lag":true}`))
	if want := `{"groups":[{"group":"beyond","state":"Empty","type":"classic","lag":"1","owner":"kcoord","unknown_partitions":1},{"group":"late","state":"Empty","type":"classic","lag":"11","owner":"kcoord"}],"mirror_off":true}`; got != want {
		t.Errorf("%s, not %s", got, want)
	}
	got = w.call("Groups/ListGroups", `{"pattern":"la.*|bey"}`)
	if want := `{"groups":[{"group":"late","state":"Empty","type":"classic","owner":"kcoord"}],"mirror_off":true}`; got != want {
		t.Errorf("%s, not %s", got, want)
	}
	if st, _ := w.mustFail("Groups/ListGroups", `{"pattern":"("}`); st.Code() != codes.InvalidArgument {
		t.Errorf("an invalid pattern: %v", st)
	}

	// Without a broker, the groups are listed nevertheless.
	w.cluster.Close()
	w.apiBroker.info.Timeout = 200 * time.Millisecond
	got = withoutFindings(w.call("Groups/ListGroups", `{"lag":true,"pattern":"late"}`))
	if want := `{"groups":[{"group":"late","state":"Empty","type":"classic","owner":"kcoord","unknown_partitions":2}],"ends_unknown":"the `; !strings.HasPrefix(got, want) {
		t.Errorf("%s does not begin with %s", got, want)
	}
}

// TestListGroupsInPages checks that each group is on one page, and that the pages share one computation of the lag.
func TestListGroupsInPages(t *testing.T) {
	w := newHarness(t)
	defer func(was int) { pageSize = was }(pageSize)
	pageSize = 5
	const n = 20 // each of the two shards fills a page
	for i := range n {
		w.commit(fmt.Sprint(i), 0, 4)
	}
	api := adminpb.NewGroupsClient(dial(t, New(Options{Coordinator: w.node, CurrentNode: always(w.node), Broker: w.apiBroker})))
	first, err := api.ListGroups(t.Context(), &adminpb.ListGroupsRequest{Lag: true, RecentLag: true, Paged: true})
	if err != nil || first.NextPage == nil || first.LagAgeMs != nil {
		t.Fatalf("the first page: %v, next page %d, age %d", err, first.GetNextPage(), first.GetLagAgeMs())
	}
	last, err := api.ListGroups(t.Context(), &adminpb.ListGroupsRequest{Lag: true, RecentLag: true, Paged: true, Page: first.GetNextPage()})
	if err != nil || last.NextPage != nil || last.LagAgeMs == nil {
		t.Fatalf("the last page: %v, next page %d, age %d", err, last.GetNextPage(), last.GetLagAgeMs())
	}
	lagging := map[string]bool{}
	for _, g := range append(first.Groups, last.Groups...) {
		if g.GetLag() != 6 || lagging[g.Group] {
			t.Fatalf("%v is listed twice, or its lag is not 6", g)
		}
		lagging[g.Group] = true
	}
	if len(lagging) != n {
		t.Errorf("%d groups, not %d", len(lagging), n)
	}

	// The request of earlier releases gets the current lag.
	w.commit("0", 0, 9)
	if got := w.call("Groups/ListGroups", `{"lag":true,"pattern":"0"}`); !strings.Contains(got, `"lag":"1",`) {
		t.Errorf("%s lacks the latest commit", got)
	}
	for _, page := range []string{"-1", "2"} {
		if st, _ := w.mustFail("Groups/ListGroups", `{"paged":true,"page":`+page+`}`); st.Code() != codes.InvalidArgument {
			t.Errorf("page %s: %v", page, st)
		}
	}
}

// TestRangesWhileOneBrokerHangs checks that the other broker's partition keeps its range, whichever broker is asked for
// the metadata.
func TestRangesWhileOneBrokerHangs(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(2, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	for p := range int32(2) {
		if err := cluster.MoveTopicPartition("orders", p, p); err != nil {
			t.Fatal(err)
		}
	}
	b, err := NewBroker(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	if ranges, err := b.info.Ranges(t.Context(), []string{"orders"}); err != nil || len(ranges["orders"]) != 2 {
		t.Fatalf("%v, %v", ranges, err)
	}
	cluster.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return nil, nil, cluster.CurrentNode() == 1 // handled, but without a response
	})
	b.info.Timeout = time.Second
	for range 3 {
		ranges, err := b.info.Ranges(t.Context(), []string{"orders"})
		if _, has := ranges["orders"][0]; !has || len(ranges["orders"]) != 1 || err == nil {
			t.Errorf("%v, %v", ranges, err)
		}
	}
}

func TestSurveyGroups(t *testing.T) {
	w := newHarness(t)
	w.commit("Many", 0, 4)
	w.commit("Many", 1, 4)
	w.commit("current", 0, 10)
	w.commitTo("many-deleted", "gone", 0, 1)
	w.commit("few", 0, 9)
	w.join("few")
	api := adminpb.NewLagsClient(dial(t, New(Options{Coordinator: w.node, CurrentNode: always(w.node), Broker: w.apiBroker})))
	survey := func(req *adminpb.SurveyGroupsRequest) *adminpb.SurveyGroupsResponse {
		for {
			resp, err := api.SurveyGroups(t.Context(), req)
			if err != nil {
				t.Fatal(err)
			} else if !resp.LagPending {
				return resp
			}
		}
	}
	for req, want := range map[*adminpb.SurveyGroupsRequest]string{
		{}:                                 "4: Many current few many-deleted",
		{Sort: "lag"}:                      "4: Many few current many-deleted",
		{Sort: "seconds", Skip: 2}:         "4: current many-deleted",
		{Sort: "lag", Skip: 1, Limit: 1}:   "4: few",
		{Search: "mAN"}:                    "2: Many many-deleted",
		{State: "stable"}:                  "1: few",
		{Owner: "broker"}:                  "0:",
		{Owner: "kcoord", Topic: "orders"}: "3: Many current few",
		{Skip: math.MaxInt32}:              "4:",
	} {
		resp := survey(req)
		got := fmt.Sprint(resp.Matches, ":")
		for _, g := range resp.Groups {
			got += " " + g.Group
		}
		totals := &adminpb.GroupTotals{Groups: 4, GroupsWithMembers: 1, Members: 1, GroupsWithLag: 2, Lag: 13, LateGroups: 2, UnjudgedGroups: 2}
		if got != want || !proto.Equal(resp.Totals, totals) || resp.Stalled.Count > 0 { // few has just begun
			t.Errorf("%v: %s, not %s; %v", req, got, want, resp)
		}
	}
	if all := survey(&adminpb.SurveyGroupsRequest{State: "Empty"}).TopicTotals; len(all) != 1 || all[0].Groups != 2 || all[0].Lag != 12 || !all[0].Partial {
		t.Errorf("the totals of the topics: %v", all)
	}
	got, want := survey(&adminpb.SurveyGroupsRequest{}).Groups[0].GetLagSeconds(), time.Since(recordsFrom).Seconds()
	if math.Abs(got-want) > 0.05*want {
		t.Errorf("%f seconds, not %f", got, want)
	}
	for req, call := range map[string]string{`{"sort":"age"}`: "SurveyGroups", `{"skip":-1}`: "SurveyGroups", `{"owner":"me"}`: "SurveyGroups", `{"limit":1001}`: "SurveyGroups", `{"since_ms":5,"until_ms":5}`: "ListGroupLag"} {
		if st, _ := w.mustFail("Lags/"+call, req); st.Code() != codes.InvalidArgument {
			t.Errorf("%s: %v", req, st)
		}
	}
}

// TestRangesWhileOneBrokerHangsUp: the sidecar of a dead broker accepts connections, and closes them.
func TestRangesWhileOneBrokerHangsUp(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	if err := cluster.MoveTopicPartition("orders", 0, 0); err != nil {
		t.Fatal(err)
	}
	cluster.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return nil, errors.New("closes the connection"), cluster.CurrentNode() == 1
	})
	for _, seeds := range [][]string{cluster.ListenAddrs(), {cluster.ListenAddrs()[1], cluster.ListenAddrs()[0]}} {
		b, err := NewBroker(kgo.SeedBrokers(seeds...))
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		b.info.Timeout = time.Minute
		if ranges, err := b.info.Ranges(t.Context(), []string{"orders"}); err != nil || len(ranges["orders"]) != 1 {
			t.Errorf("%v, %v", ranges, err)
		}
	}
}

// TestAgesWhileOneBrokerFails checks that the other broker's partition keeps its lag in seconds.
func TestAgesWhileOneBrokerFails(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(2, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	if err := errors.Join(cluster.MoveTopicPartition("orders", 0, 0), cluster.MoveTopicPartition("orders", 1, 1)); err != nil {
		t.Fatal(err)
	}
	b, err := NewBroker(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	var partitions []lags.Partition
	for p := range int32(2) {
		record := &kgo.Record{Topic: "orders", Partition: p, Timestamp: recordsFrom}
		if err := b.raw.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
		partitions = append(partitions, lags.Partition{TopicPartition: entity.PartitionOf("orders", p)})
	}
	(&harness{cluster: cluster}).refuseReads()
	var hasRecovered atomic.Bool
	cluster.ControlKey(int16(kmsg.ListOffsets), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		req, resp := r.(*kmsg.ListOffsetsRequest), r.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Partition: 1, ErrorCode: kerr.UnknownServerError.Code}}}}
		return resp, nil, cluster.CurrentNode() == 1 && req.Topics[0].Partitions[0].Timestamp > 0 && !hasRecovered.Load()
	})
	b.logs.Measure(t.Context(), partitions)
	offsets := partitionOffsets(partitions)
	if offsets[0].GetLagSeconds() == 0 || offsets[1].LagSeconds != nil || offsets[1].GetLag() != 1 {
		t.Errorf("during the failure: %v", offsets)
	}
	hasRecovered.Store(true)
	b.logs.Measure(t.Context(), partitions)
	offsets = partitionOffsets(partitions)
	if offsets[1].GetLagSeconds() != offsets[0].GetLagSeconds() {
		t.Errorf("after the failure: %v", offsets)
	}
}

func TestDescribeJudgesOnlyOnRequest(t *testing.T) {
	w := newHarness(t)
	w.commit("beyond", 0, 15)
	for request, want := range map[string]bool{`{"groups":["beyond"],"offsets":true}`: false, `{"groups":["beyond"],"offsets":true,"findings":true}`: true} {
		if got := w.call("Groups/DescribeGroups", request); strings.Contains(got, `"findings"`) != want {
			t.Errorf("%s: %s", request, got)
		}
	}
}
