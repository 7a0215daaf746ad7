package server

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// ownerMetrics collects the metrics about the copying of offsets to the broker (the mirror), and about groups and transactional
// ids that change their owner.
type ownerMetrics struct {
	stats func() (coordinator.MirrorStats, []ownership.Moving)
	now   func() time.Time
}

var (
	descMirrorOn      = desc("kcoord_mirror_enabled", "1 if this node mirrors offsets to the broker, otherwise 0.")
	descMirrorAge     = desc("kcoord_mirror_age_seconds", "Age of the oldest change of offsets that has not reached the broker, or 0. After a start or a failover, it grows until all groups are compared with the broker. Bypassed groups do not count.")
	descMirrorStalled = desc("kcoord_mirror_stalled_seconds", "How long errors or slowness have held the mirror back. Waiting for its rate limit does not count.")
	descMirrorBacklog = desc("kcoord_mirror_waiting_groups", "Groups with changes that have not reached the broker.")
	descMirrorBypass  = desc("kcoord_mirror_bypassed_groups", "Groups of kcoord that another client uses directly at the broker. They are not mirrored.")
	descMirrorWrites  = desc("kcoord_mirror_writes_total", "Times that the mirror has changed a group at the broker.")
	descMirrorErrors  = desc("kcoord_mirror_errors_total", "Failed attempts to mirror a group.")
	descMoves         = desc("kcoord_moves_running", "Unfinished moves of groups and transactional ids, by their new owner.", "to")
	descMoveAge       = desc("kcoord_moves_age_seconds", "Age of the oldest unfinished move, or 0.")
)

// Describe implements prometheus.Collector.
func (m *ownerMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descMirrorOn, descMirrorAge, descMirrorStalled, descMirrorBacklog, descMirrorBypass, descMirrorWrites, descMirrorErrors, descMoves, descMoveAge} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m *ownerMetrics) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	mirror, moves := m.stats()
	enabled := 0.0
	if mirror.Enabled {
		enabled = 1
	}
	gauge(descMirrorOn, enabled)
	gauge(descMirrorAge, mirror.Age.Seconds())
	gauge(descMirrorStalled, mirror.Stalled.Seconds())
	gauge(descMirrorBacklog, float64(mirror.Backlog))
	gauge(descMirrorBypass, float64(mirror.Bypassed))
	ch <- prometheus.MustNewConstMetric(descMirrorWrites, prometheus.CounterValue, float64(mirror.Writes))
	ch <- prometheus.MustNewConstMetric(descMirrorErrors, prometheus.CounterValue, float64(mirror.Errors))

	running, age := map[ownership.Owner]float64{ownership.Kcoord: 0, ownership.Broker: 0}, time.Duration(0)
	for _, move := range moves {
		running[move.To]++
		age = max(age, m.now().Sub(move.Began))
	}
	for to, n := range running {
		gauge(descMoves, n, to.String())
	}
	gauge(descMoveAge, age.Seconds())
}

func (n *nodes) ownerStats() (coordinator.MirrorStats, []ownership.Moving) {
	if node := n.open.Load(); node != nil {
		return node.MirrorStats(), node.Moves()
	}
	return coordinator.MirrorStats{}, nil
}
