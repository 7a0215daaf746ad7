package kafka

import (
	"context"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/featureupdate"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/metadataversion"
)

// finalizer is a fake implementation of Versions, in which each downgrade below 4.1 loses data.
type finalizer struct {
	mu   sync.Mutex
	now  upgrade.Finalized
	last upgrade.Change
}

func newFinalizer() *finalizer {
	return &finalizer{now: upgrade.Finalized{
		Version: metadataversion.Latest, Levels: metadataversion.Defaults(metadataversion.Latest), Epoch: 7,
	}}
}

func (f *finalizer) Finalized() upgrade.Finalized {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now
}

func (f *finalizer) Change(_ context.Context, c upgrade.Change) (*upgrade.Result, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last = c
	if c.To.Version < metadataversion.V4_1_IV0 && !c.Force {
		return nil, &upgrade.LossyError{Plan: &metadataversion.Plan{Losses: []metadataversion.Loss{{What: metadataversion.TopicID, Records: 3, Type: 1}}}}
	}
	if !c.DryRun {
		f.now = upgrade.Finalized{Version: c.To.Version, Levels: c.To.Levels, Epoch: f.now.Epoch + 1}
	}
	return &upgrade.Result{}, nil
}

func levels(resp *kmsg.ApiVersionsResponse) map[string]int16 {
	m := map[string]int16{}
	for _, f := range resp.FinalizedFeatures {
		m[f.Name] = f.MaxVersionLevel
	}
	return m
}

func TestFeaturesAreAnnounced(t *testing.T) {
	v := newFinalizer()
	s := newTestServer(t, replyOK, func(o *Options) { o.Versions, o.Embedded = v, true })
	c := s.client()
	got := do[*kmsg.ApiVersionsResponse](c, 4, apiVersionsRequest())
	m := levels(got)
	for name, want := range map[string]int16{"metadata.version": 33, "transaction.version": 2, "group.version": 1, "share.version": 2, "streams.version": 1} {
		if m[name] != want {
			t.Errorf("%s is at %d", name, m[name])
		}
	}
	supported := map[string][2]int16{}
	for _, f := range got.SupportedFeatures {
		if _, twice := supported[f.Name]; twice {
			t.Errorf("%s is announced twice", f.Name)
		}
		supported[f.Name] = [2]int16{f.MinVersion, f.MaxVersion}
	}
	if supported["metadata.version"] != [2]int16{7, 33} || supported["transaction.version"] != [2]int16{0, 2} {
		t.Errorf("%v", supported)
	}
	before := got.FinalizedFeaturesEpoch
	old := metadataversion.TargetOf(metadataversion.V2_8_IV1)
	if _, err := v.Change(t.Context(), upgrade.Change{To: old, Force: true}); err != nil {
		t.Fatal(err)
	}
	got = do[*kmsg.ApiVersionsResponse](c, 4, apiVersionsRequest())
	if _, told := levels(got)["metadata.version"]; told || got.FinalizedFeaturesEpoch <= before {
		t.Errorf("a version without a level: %v, epoch %d after %d", levels(got), got.FinalizedFeaturesEpoch, before)
	}
}

// clusterGuard refuses everything.
type clusterGuard struct{}

func (clusterGuard) Do(context.Context, features.Call) (string, error) { return "No.", nil }

func TestClusterFeaturesAreAnnounced(t *testing.T) {
	for _, c := range []struct{ cluster, own, setting, shown int16 }{
		{2, 2, 2, 2}, {3, 2, 2, 2}, {1, 2, 2, 1}, {0, 2, 2, 0},
		{2, 1, 2, 1}, {2, 0, 2, 1}, {0, 0, 2, 0}, {2, 2, 1, 1}, {1, 1, 1, 1},
	} {
		broker := &kmsg.ApiVersionsResponse{FinalizedFeaturesEpoch: 5, FinalizedFeatures: []kmsg.ApiVersionsResponseFinalizedFeature{
			{Name: "metadata.version", MaxVersionLevel: 21}, {Name: "transaction.version", MinVersionLevel: c.cluster, MaxVersionLevel: c.cluster},
		}}
		s, own := &Server{o: Options{TransactionVersion: c.setting, Features: clusterGuard{}}}, newFinalizer().now
		own.Levels[metadataversion.TransactionVersion] = c.own
		a := &announcement{brokerResponse: broker, finalizedEpoch: own.Epoch}
		a.addClusterFeatures(s.transactionVersion(&own))
		m := levels(&a.resp)
		if len(m) != 2 || m["metadata.version"] != 21 || m["transaction.version"] != c.shown || a.resp.FinalizedFeaturesEpoch != 12 {
			t.Errorf("%+v: %v in epoch %d", c, m, a.resp.FinalizedFeaturesEpoch)
		}
		if levels(broker)["transaction.version"] != c.cluster {
			t.Errorf("%+v: the broker's response has changed to %v", c, levels(broker))
		}
	}
}

// A follower of release 0.8.0 may relay the request. The leader cannot ask in the client's name.
func TestRelayedUpdateDoesNotPassForTheCluster(t *testing.T) {
	v := newFinalizer()
	s := newTestServer(t, replyOK, func(o *Options) { o.Versions, o.Features = v, clusterGuard{} })
	req := updateOf(featureupdate.SafeDowngrade, "transaction.version", 1)
	req.Version = 2
	answer, err := s.srv.Answer(t.Context(), s.srv.latestRole(), "127.0.0.1:1", "", kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)[4:])
	if err == nil || v.Finalized().Epoch != 7 {
		t.Errorf("%q, %v, %+v", answer, err, v.Finalized())
	}
}
