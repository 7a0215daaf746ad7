package server

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
)

// TestPageOfAFollower also ends the leader, so that the other voter has no majority.
func TestPageOfAFollower(t *testing.T) {
	t.Parallel()
	g := gatewayOf(startBroker(t, "one"))
	all := startQuorum(t, g, g)
	var leader, follower *testNode
	eventually(t, func() error {
		var others []*testNode
		leader, others = findLeader(t, all)
		follower = others[0]
		return cmp.Or(
			commit(t, leader, 8, "billing", 0),
			follower.serves("/", `href="group?id=billing"`), follower.serves("/", " leads in term "),
			follower.serves("/group?id=billing", `id="partitions"`),
			follower.serves("/transactions", "No transaction is open"), follower.serves("/transactions", "--admin</span> "+follower.Admin),
			follower.serves("/versions?to=3.9", `id="verdict"`))
	})
	leader.Kill()
	eventually(t, func() error { return follower.serves("/", "cannot reach a leader of its quorum") })
}

func TestLivenessWaitsForTheShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got, hang := httptest.NewRecorder(), make(chan struct{})
		go monitoringRoutes(http.NotFoundHandler(), profileRoutes(), func() error { <-hang; return nil }, nil, nil).ServeHTTP(got, httptest.NewRequestWithContext(t.Context(), "GET", "/livez", nil))
		synctest.Wait()
		during := got.Body.String()
		close(hang)
		synctest.Wait()
		if after := got.Body.String(); during != "" || after != "ok\n" {
			t.Errorf("got %q while a shard hangs, and then %q", during, after)
		}
	})
}

func TestPageCanBeOff(t *testing.T) {
	g := gatewayOf(startBroker(t, "one"))
	for setting, want := range map[string]string{"http.page.enable=false": "404 page not found", "admin=": "the page is off, because the admin API is off"} {
		n := addNode(t, nil, g+" "+setting)
		if err := cmp.Or(n.serves("/", want), n.serves("/livez", "ok")); err != nil {
			t.Errorf("%s: %v", setting, err)
		}
	}
}
