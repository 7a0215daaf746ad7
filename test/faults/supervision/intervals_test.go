package supervision

import (
	"cmp"
	"testing"
	"time"
)

const (
	maxPause = 15 * time.Second

	// These are Kafka's defaults.
	brokerHeartbeat = 2 * time.Second  // broker.heartbeat.interval.ms; a heartbeat asks the controller to move the leaders
	clientBackoff   = time.Second      // retry.backoff.max.ms
	replicaLag      = 30 * time.Second // replica.lag.time.max.ms
)

// expectShortPause takes the longest time from a fault until the broker has SIGTERM and the sidecar's connections are closed.
func expectShortPause(t *testing.T, fault string, untilStop time.Duration) {
	t.Helper()
	if pause := untilStop + brokerHeartbeat + clientBackoff; pause > maxPause {
		t.Errorf("if the sidecar %s, groups may wait %s, want at most %s", fault, pause, maxPause)
	}
}

// TestIntervalsOfUnits covers a sidecar that starts again. Package guard tests how long a broker waits for one that does not.
func TestIntervalsOfUnits(t *testing.T) {
	expectShortPause(t, "hangs", unitDuration(t, "WatchdogSec")+unitDuration(t, "TimeoutAbortSec")+unitDuration(t, "RestartSec"))
}

// detection returns the longest time from a fault until the probe has failed.
func (p *probe) detection() time.Duration {
	return seconds(p.Delay) + p.period() + time.Duration(p.failures()-1)*max(p.period(), p.timeout()) + p.timeout()
}

// TestIntervalsOfProbes does not count on a restart of the sidecar, because the kubelet may back off for minutes.
func TestIntervalsOfProbes(t *testing.T) {
	e := readExample(t, "sidecar.yaml")
	sidecar, broker := e.sidecar.Liveness, e.broker.Liveness
	if sidecar == nil || broker == nil || sidecar.Get.Path != "/livez" || broker.Get != sidecar.Get || e.broker.Startup != nil {
		t.Fatal("both containers need a liveness probe of the sidecar's /livez, and the broker must have no startup probe")
	}
	drain, err := time.ParseDuration(cmp.Or(e.config["shutdown.timeout.ms"], "10000") + "ms")
	if err != nil {
		t.Fatal(err)
	}
	expectShortPause(t, "shuts down", drain+broker.detection())
	untilStop := max(sidecar.detection()+e.graceAfter(sidecar), broker.detection())
	expectShortPause(t, "hangs", untilStop)
	if sidecar.detection()+sidecar.period() > broker.detection() {
		t.Error("the broker's probe may fail first, and the kubelet would kill a hanging sidecar only after the broker has stopped")
	}
	if gone := max(untilStop, drain+broker.detection()) + e.graceAfter(broker); gone >= replicaLag {
		t.Errorf("the broker may run for %s without its sidecar, and drop the other replicas after %s", gone, replicaLag)
	}
}

// TestOneBrokerIsDisruptedAtATime checks what holds back an eviction or a rolling update.
func TestOneBrokerIsDisruptedAtATime(t *testing.T) {
	e := readExample(t, "sidecar.yaml")
	if e.replicas != 3 || e.maxUnavailable != 1 {
		t.Errorf("%d of %d pods may be unavailable, want 1 of 3", e.maxUnavailable, e.replicas)
	}
	if p := e.broker.Readiness; p == nil || p.Get.Path != "/readyz" || time.Duration(p.Successes-1)*p.period() < 30*time.Second {
		t.Error("a restarted broker does not get 30 s to rejoin the in-sync replicas")
	}
}
