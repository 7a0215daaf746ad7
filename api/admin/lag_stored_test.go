package admin

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/lags"
	"github.com/kcoord/kcoord/internal/lag"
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
