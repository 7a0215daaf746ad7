package admin

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/accidents"
	"github.com/kcoord/kcoord/api/admin/internal/extras/lags"
	"github.com/kcoord/kcoord/internal/extras/lag"
)

// emptiedLogs have lost all their records.
type emptiedLogs struct{ tickingLogs }

func (l emptiedLogs) Ranges(context.Context, []string) (lag.Ranges, error) {
	return lag.Ranges{"orders": {0: {Start: l.end(), End: l.end()}}}, nil
}

type unreachableLogs struct{ tickingLogs }

func (unreachableLogs) Ranges(context.Context, []string) (lag.Ranges, error) {
	return nil, errors.New("the broker is down")
}

// TestPastLagOutlivesRecords has a group that commits nothing while its lag grows.
func TestPastLagOutlivesRecords(t *testing.T) {
	withFakeTime(t, func(w *harness, s *lagService) {
		logs := tickingLogs{began: time.Now()}
		w.commit("stuck", 0, 5)
		ctx, cancel := context.WithTimeout(w.t.Context(), 20*time.Minute)
		defer cancel()
		s.lags.SampleLogs(ctx)

		for _, brokers := range []lags.Brokers{emptiedLogs{logs}, unreachableLogs{logs}} {
			s.lags.Logs.Brokers = brokers
			resp, err := s.ListGroupLag(w.t.Context(), &adminpb.ListGroupLagRequest{Group: "stuck", UntilMs: time.Now().Add(-time.Minute).UnixMilli()})
			if err != nil || len(resp.Points) < 50 {
				w.t.Fatal(resp, err)
			}
			for _, p := range resp.Points {
				if want := (p.AtMs-logs.began.UnixMilli())/1000 - 5; p.GetLag() != want || p.GetLagSeconds() != float64(want-1) {
					w.t.Fatalf("%T: %v, want a lag of %d", brokers, p, want)
				}
			}
		}
	})
}

// countedLogs counts the requests for ranges.
type countedLogs struct {
	tickingLogs
	requests *atomic.Int32
}

func (l countedLogs) Ranges(ctx context.Context, topics []string) (lag.Ranges, error) {
	l.requests.Add(1)
	return l.tickingLogs.Ranges(ctx, topics)
}

func TestFormerLeaderSamplesNoLogs(t *testing.T) {
	withFakeTime(t, func(w *harness, s *lagService) {
		var requests atomic.Int32
		s.lags.Logs.Brokers = countedLogs{tickingLogs{began: time.Now()}, &requests}
		w.commit("g", 0, 5)
		go s.lags.SampleLogs(w.t.Context())
		time.Sleep(5 * time.Minute)
		w.node.Close()
		before := requests.Swap(0)
		time.Sleep(5 * time.Minute)
		if after := requests.Load(); before < 5 || after > 0 {
			w.t.Errorf("%d requests as the leader, and %d afterwards", before, after)
		}
	})
}

// TestLossWithoutScrapes has a commit at the start of the log. Only an earlier start tells it from a purge after the commit.
func TestLossWithoutScrapes(t *testing.T) {
	withFakeTime(t, func(w *harness, s *lagService) {
		logs := emptiedLogs{tickingLogs{began: time.Now()}}
		tracker := accidents.New(logs)
		s.lags.Logs.Brokers, s.lags.Logs.Accidents = logs, tracker
		w.commit("g", 0, 5)
		go s.lags.SampleLogs(w.t.Context())
		time.Sleep(90 * time.Second)
		w.commit("g", 0, logs.end())
		synctest.Wait() // the history can get the commit after the client has its response
		found, err := tracker.Report(w.t.Context(), w.node, nil)
		if a := found["g"]; err != nil || a == nil || a.Reset.Kind() != "went-past-lost-records" {
			w.t.Errorf("%+v, %v", a, err)
		}
	})
}
