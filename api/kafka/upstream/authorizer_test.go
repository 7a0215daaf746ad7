package upstream

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// restartable is a cluster in which the broker with the id withAuthorizer has an authorizer.
type restartable struct {
	*kfake.Cluster
	withAuthorizer atomic.Int32
	restarts       atomic.Bool // the next refresh loses its connection
}

func newRestartable(t *testing.T, brokers int) *restartable {
	fake, err := kfake.NewCluster(kfake.NumBrokers(brokers))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fake.Close)
	c := &restartable{Cluster: fake}
	c.withAuthorizer.Store(-1)
	c.ControlKey(kmsg.DescribeACLs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := &kmsg.DescribeACLsResponse{Version: req.GetVersion(), ErrorCode: kerr.SecurityDisabled.Code}
		if c.CurrentNode() == c.withAuthorizer.Load() {
			resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		}
		return resp, nil, true
	})
	c.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		isRefresh := req.(*kmsg.MetadataRequest).Topics == nil // other connections ask only for the cluster id
		return nil, ErrUnavailable, isRefresh && c.restarts.Swap(false)
	})
	return c
}

func awaitState(t *testing.T, goal string, isReached func() bool) {
	t.Helper()
	for tick, limit := time.Tick(time.Millisecond), time.After(time.Minute); !isReached(); {
		select {
		case <-tick:
		case <-limit:
			t.Fatal("timed out waiting for " + goal)
		}
	}
}

func TestAuthorizerChangesWithRestart(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		c := newRestartable(t, brokers)
		o := Options{Addr: c.ListenAddrs()[0], WatchAuthorizer: true, Refresh: 5 * time.Millisecond}
		if brokers > 1 {
			o.Seeds = []string{o.Addr}
		}
		up := Open(o)
		t.Cleanup(up.Close)
		<-up.Ready() // the first refresh also asks a second broker
		for _, id := range []int32{-1, int32(brokers - 1), -1} {
			c.withAuthorizer.Store(id)
			c.restarts.Store(true)
			awaitState(t, "the new answer", func() bool { return !c.restarts.Load() && up.Down() == nil && up.MayHaveAuthorizer() == (id >= 0) })
		}
		c.Close()
		awaitState(t, "the loss of the broker", func() bool { return up.Down() != nil })
		if brokers == 1 && up.MayHaveAuthorizer() {
			t.Error("commits depend on a broker that had no authorizer")
		}
	}
}

func TestUnknownAuthorizerCounts(t *testing.T) {
	b := newBroker()
	b.down = true
	if !b.open(t, Options{WatchAuthorizer: true}).MayHaveAuthorizer() {
		t.Error("rights are not checked although the broker has never answered")
	}
}
