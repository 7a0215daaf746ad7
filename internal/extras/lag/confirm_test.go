package lag

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// staleSource scans a copy of its group, which may be older than the coordinator's.
type staleSource struct {
	steadySource
	truth   Scanned
	failure error
	rereads int
}

func (*staleSource) Prepare()                                         {}
func (*staleSource) Investigate(*Snapshot, Ranges, Evidence) Evidence { return Evidence{} }

func (s *staleSource) Reread(_ time.Time, _ []Suspect, visit func(Scanned)) error {
	s.rereads++
	if s.failure == nil {
		visit(s.truth)
	}
	return s.failure
}

// idleGroup has not changed for half an hour. It has no lag in partition 1.
func idleGroup(members int, offset int64) Scanned {
	at := time.Now().Add(-30 * time.Minute)
	return Scanned{ID: "g", Members: members, Committed: at, Rebalanced: at, Offsets: []entity.Offset{{Topic: "t", Partition: 0, Offset: offset, Committed: at.UnixMilli()}, {Topic: "t", Partition: 1, Offset: 3600, Committed: at.UnixMilli()}}}
}

func TestSevereFindingsNeedASecondRead(t *testing.T) {
	for name, tc := range map[string]struct {
		start, trueOffset, lost int64 // the copy has the offset 1000
		members, trueMembers    int
		failure                 error
		want                    diagnosis.Kind
		rereads                 int // in three computations
	}{
		"purged":                  {start: 3590, trueOffset: 3590, members: 1, trueMembers: 1, rereads: 3},
		"purged, and read on":     {start: 3590, trueOffset: 3700, members: 1, trueMembers: 1, rereads: 3},
		"purged without a member": {start: 3590, trueOffset: 3590, rereads: 3},
		"partly lost":             {start: 3590, trueOffset: 3500, lost: 90, want: diagnosis.LostRecords, rereads: 3},
		"lost by a dead group":    {start: 3590, trueOffset: 1000, lost: 2590, want: diagnosis.LostRecords, rereads: 1},
		"perhaps lost":            {start: 3590, failure: io.EOF, want: diagnosis.NotJudged, rereads: 3},
		"stuck":                   {trueOffset: 1000, members: 1, trueMembers: 1, want: diagnosis.Stuck, rereads: 3},
		"has moved":               {trueOffset: 3600, members: 1, trueMembers: 1, rereads: 3},
		"perhaps stuck":           {members: 1, failure: io.EOF, want: diagnosis.NotJudged, rereads: 3},
		"dead":                    {trueOffset: 1000, want: diagnosis.NoMembers, rereads: 1},
		"has a member":            {trueOffset: 1000, trueMembers: 1, rereads: 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, s := &Cache{}, &staleSource{truth: idleGroup(tc.trueMembers, tc.trueOffset), failure: tc.failure}
			s.steadySource = steadySource{began: time.Now(), start: tc.start, group: idleGroup(tc.members, 1000)}
			first, second := findingOf(t, c, s).Kind, findingOf(t, c, s).Kind
			g, _ := c.Fresh(t.Context(), s).Find(0, "g")
			if first != tc.want || second != tc.want || g.Lost() != tc.lost || s.rereads != tc.rereads {
				t.Errorf("%s: %q and %q, %d lost, read again %d times", name, first, second, g.Lost(), s.rereads)
			}
		})
	}
}

func TestConfirmedFindingOutlastsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := &Cache{}, &staleSource{steadySource: steadySource{began: time.Now(), group: idleGroup(1, 1000)}, truth: idleGroup(1, 1000)}
		for _, s.failure = range []error{nil, io.EOF, io.EOF} {
			if got := findingOf(t, c, s).Kind; got != diagnosis.Stuck {
				t.Errorf("after %v: %q", s.failure, got)
			}
		}
	})
}
