package kafka

import (
	"errors"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

// A flood of bad requests logs at most maxLines lines per logPeriod. The next line contains the number of omitted
// lines.
const (
	maxLines  = 20
	logPeriod = 10 * time.Second
)

// logLimit limits the rate of log lines.
type logLimit struct {
	mu      sync.Mutex
	since   time.Time
	lines   int
	dropped int
}

// allow reports whether a line may be logged, and how many lines were omitted before it.
func (r *logLimit) allow(now time.Time) (dropped int, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.since) >= logPeriod {
		r.since, r.lines = now, 0
	}
	if r.lines >= maxLines {
		r.dropped++
		return 0, false
	}
	r.lines++
	dropped, r.dropped = r.dropped, 0
	return dropped, true
}

// logClose logs why a connection was closed.
func (s *Server) logClose(c *conn, err error) {
	if level := closeReasonOf(err).level; level != zerolog.WarnLevel {
		s.o.Log.WithLevel(level).Err(err).Str("client", c.remote).Msg("connection closed")
		return
	}
	dropped, ok := s.closedLog.allow(time.Now())
	if !ok {
		return
	}
	e := s.o.Log.Warn().Err(err).Str("client", c.remote)
	if bad, ok := errors.AsType[*badRequest](err); ok {
		e = e.Int("bytes", bad.size)
	}
	if r, ok := errors.AsType[*unsupported](err); ok {
		e = e.Int16("api", r.key).Str("name", apiName(kmsg.Key(r.key))).Int16("version", r.version)
	}
	if dropped > 0 {
		e = e.Int("unlogged", dropped)
	}
	e.Msg("connection closed")
}

// ReportLegacyCommit counts commits without a group member. The coordinator logs them.
func (c *conn) ReportLegacyCommit(what group.LegacyCommit) {
	var outcome string
	switch what {
	case group.LegacyAllowed:
		outcome = "allowed"
	case group.LegacyWarned:
		outcome = "warned"
	case group.LegacyDenied:
		outcome = "denied"
	default:
		return
	}
	c.srv.m.legacy.WithLabelValues(outcome).Inc()
}
