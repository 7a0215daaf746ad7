package workarounds

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestCloseLeaderlessLater(t *testing.T) {
	for name, tc := range map[string]struct {
		refusal       *kerr.Error
		isStuck, want bool
	}{
		"a refused record":          {kerr.NotEnoughReplicas, true, true},
		"the node has got a leader": {kerr.NotEnoughReplicas, false, false},
		"a refused look-up":         {kerr.CoordinatorNotAvailable, true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, closed := NewServer(func(Name) {}).NewConn(), make(chan time.Time, 1)
			c.NoteError(tc.refusal.Code)
			began := time.Now()
			c.CloseLeaderlessLater(func() bool { return tc.isStuck }, func() { closed <- time.Now() })
			time.Sleep(time.Minute)
			if isClosed := len(closed) > 0; isClosed != tc.want || isClosed && (<-closed).Sub(began) != MaxLeaderlessTime {
				t.Errorf("%s: the connection is closed: %t, or at the wrong time", name, isClosed)
			}
		})
	}
}
