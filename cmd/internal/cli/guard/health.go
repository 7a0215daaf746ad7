package guard

import "time"

// Patience is how long a sidecar may be silent before its broker stops. It outlasts a restart in which the sidecar needs all of
// shutdown.timeout.ms. It is well below replica.lag.time.max.ms, after which a broker drops the followers that cannot reach it. Its
// partitions would then go offline when it stops.
const Patience = 16 * time.Second

// MinReplicaLag is the lowest safe value of replica.lag.time.max.ms. A broker needs some seconds to hand over its partitions.
const MinReplicaLag = Patience + 10*time.Second

// report is what systemd knows about the sidecar.
type report struct {
	isActive bool
	isCutOff bool // the sidecar says that its quorum works without it
	process  string
	aliveAt  time.Duration // when the sidecar last reported to systemd's watchdog, on systemd's clock
}

// health adds up the time in which the sidecar has not shown that it works. Time in which it works reduces the sum. So a sidecar
// that keeps crashing or freezing counts as lost too, and its broker does not restart each time.
type health struct {
	latest  report
	silence time.Duration // between 0 and Patience
}

// add is called once for each Interval. It counts calls and not time, so a pause of the whole machine stops no broker.
func (h *health) add(r report) {
	h.silence += Interval
	switch before := h.latest; {
	case r.isCutOff: // the sidecar has already waited before it said so
		h.silence = Patience
	case r.isActive && before.isActive && r.process == before.process && before.aliveAt > 0:
		h.silence -= 2 * (r.aliveAt - before.aliveAt) // once to cancel the intervals since the previous report, and once to recover
	}
	h.latest, h.silence = r, min(max(h.silence, 0), Patience)
}

// isLost reports whether the broker must stop. A running sidecar is lost only if it is cut off, because it may just have restarted.
// If it is frozen, the watchdog soon ends it.
func (h *health) isLost() bool {
	return h.silence == Patience && (!h.latest.isActive || h.latest.isCutOff)
}

func (h *health) hasRecovered() bool { return h.silence == 0 }
