package moves_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster/topiclog"
)

func TestTakeRepeatsAThrottledCopy(t *testing.T) {
	inWorld(t, "for longer than requests may wait", func(w *world) {
		w.runningAtBroker(false)
		var since time.Time
		w.failWith(func(req kmsg.Request) error {
			if req.Key() != kmsg.ListOffsets.Int16() || len(w.kcoord.Moves()) == 0 {
				return nil
			}
			since = cmp.Or(since, time.Now())
			if time.Since(since) < 3*time.Second {
				return topiclog.ErrThrottled
			}
			return nil
		})
		w.expect(take, "moved")
	})
}
