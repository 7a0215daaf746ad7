package lag

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/model/entity"
)

type pausingSource struct {
	steadySource
	isPaused bool
}

func (s *pausingSource) Ranges(topics []string) (Ranges, error) {
	if s.isPaused {
		return nil, io.EOF
	}
	return s.steadySource.Ranges(topics)
}

// TestOutageMakesNoGroupStuck has a consumer that commits no more, and a broker that pauses for 90 seconds.
func TestOutageMakesNoGroupStuck(t *testing.T) {
	for stoodFor, want := range map[int64]diagnosis.Kind{0: "", 1800: diagnosis.Stuck} {
		synctest.Test(t, func(t *testing.T) {
			c, s := &Cache{}, &pausingSource{steadySource: steadySource{began: time.Now()}}
			at := s.began.Add(-time.Duration(stoodFor) * time.Second)
			s.group = Scanned{ID: "g", Members: 1, Committed: at, Rebalanced: at, Offsets: []entity.Offset{
				{Topic: "t", Partition: 0, Offset: 3600 - stoodFor, Committed: at.UnixMilli()}, {Topic: "t", Partition: 1, Offset: 3600 - stoodFor, Committed: at.UnixMilli()},
			}}
			for i := range 7 {
				s.isPaused = i > 0
				findingOf(t, c, s)
				time.Sleep(15 * time.Second)
			}
			s.isPaused = false
			if got := findingOf(t, c, s).Kind; got != want {
				t.Errorf("after the pause: %q, not %q", got, want)
			}
			time.Sleep(time.Minute)
			if got := findingOf(t, c, s).Kind; got != diagnosis.Stuck {
				t.Errorf("a minute later: %q", got)
			}
		})
	}
}

func TestOutageExplainsItsRebalances(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(1000+seconds, 0) }
	f := diagnosis.Facts{Past: diagnosis.Past{Rebalances: []diagnosis.Rebalance{{At: at(-5)}, {At: at(10)}, {At: at(50)}, {At: at(200)}}}}
	outage{first: at(0), last: at(30)}.excuse(&f, at(300))
	if got := f.Past.Rebalances; len(got) != 2 || !got[1].At.Equal(at(200)) {
		t.Error(got)
	}
}
