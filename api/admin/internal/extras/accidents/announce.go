package accidents

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
)

// rewindPause is the time between two log lines about the rewinds of a group. A consumer can rewind in a tight loop.
const rewindPause = 10 * time.Minute

// announce counts and logs the mistakes that this node has recorded since it last read the group.
func (t *Tracker) announce(g *group, p *past) {
	previous := g.announced
	for i, m := range slices.Backward(p.mistakes) {
		if g.newSince.IsZero() || m.Latest.Before(g.newSince.Truncate(time.Millisecond)) || !m.Latest.After(previous) {
			continue
		}
		if m.Latest.After(g.announced) {
			g.announced = m.Latest
		}
		r := p.describe(i)
		t.Counter.WithLabelValues(string(r.Kind())).Inc()
		if r.IsRewind && time.Since(g.rewindLogged) < rewindPause {
			continue
		}
		if r.IsRewind {
			g.rewindLogged = time.Now()
		}
		if m.HasUniqueTime { // name the event by its time, so that the suggested command still selects this event after later changes
			r.Event = inspect.FormatEventTime(m.Reverses.At)
		}
		text, command := r.Explain(g.id)
		t.Log.Warn().Str("group", g.id).Str("kind", string(r.Kind())).Str("finding", "The group "+text).Str("next", command).
			Msg("the offsets of a group have changed in an unusual way")
	}
}
