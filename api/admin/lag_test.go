package admin

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

func TestListGroupsWithLag(t *testing.T) {
	w := newHarness(t)
	w.commit("late", 0, 4)
	w.commit("late", 1, 5)
	w.commit("beyond", 0, 15)
	w.commit("beyond", 1, 9)
	got := w.call("Groups/ListGroups", `{"lag":true}`)
	if want := `{"groups":[{"group":"beyond","state":"Empty","type":"classic","lag":"1"},{"group":"late","state":"Empty","type":"classic","lag":"11"}]}`; got != want {
		t.Errorf("%s, not %s", got, want)
	}
	got = w.call("Groups/ListGroups", `{"pattern":"la.*|bey"}`)
	if want := `{"groups":[{"group":"late","state":"Empty","type":"classic"}]}`; got != want {
		t.Errorf("%s, not %s", got, want)
	}
	if st, _ := w.mustFail("Groups/ListGroups", `{"pattern":"("}`); st.Code() != codes.InvalidArgument {
		t.Errorf("an invalid pattern: %v", st)
	}

	// Without a broker, the groups are listed nevertheless.
	w.cluster.Close()
	w.apiBroker.timeout = 200 * time.Millisecond
	got = w.call("Groups/ListGroups", `{"lag":true,"pattern":"late"}`)
	if want := `{"groups":[{"group":"late","state":"Empty","type":"classic"}],"ends_unknown":"the `; !strings.HasPrefix(got, want) {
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
	api := adminpb.NewGroupsClient(dial(t, New(Options{Coordinator: w.node, Broker: w.apiBroker})))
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
	if got := w.call("Groups/ListGroups", `{"lag":true,"pattern":"0"}`); !strings.Contains(got, `"lag":"1"}]}`) {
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
	if ranges, err := b.logRanges(t.Context(), []string{"orders"}); err != nil || len(ranges["orders"]) != 2 {
		t.Fatalf("%v, %v", ranges, err)
	}
	cluster.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return nil, nil, cluster.CurrentNode() == 1 // handled, but without a response
	})
	b.timeout = time.Second
	for range 3 {
		ranges, err := b.logRanges(t.Context(), []string{"orders"})
		if _, has := ranges["orders"][0]; !has || len(ranges["orders"]) != 1 || err == nil {
			t.Errorf("%v, %v", ranges, err)
		}
	}
}
