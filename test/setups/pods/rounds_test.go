//go:build helm && full && linux

package pods

import (
	"testing"
	"time"
)

// TestSlowDNS has answers as stale as CoreDNS allows in a cluster from kubeadm.
func TestSlowDNS(t *testing.T) {
	withRelease(t, 30*time.Second, func(q quorum) {
		q.start(0, 1, 2)
		q.check()
		q.restartAll()
		q.loseVolumes(q.check())
		q.upgrade("replicas=5")
		q.check()
	})
}

func TestFivePodsAndBack(t *testing.T) {
	withRelease(t, 3*time.Second, func(q quorum) {
		q.start(0, 1, 2)
		q.check()
		q.upgrade("replicas=5")
		q.loseEachVolume()
		q.loseVolumes(0, 3)

		// Pod 0 and another pod lose their volumes in a full restart, and see only each other at first.
		q.crash(q.ordinals()...)
		q.deleteClaims(0, 1)
		q.start(0, 1)
		q.awaitWaitingFor(2)
		q.start(2, 3, 4)
		q.check()

		q.shrink()
		q.restartAll()
		q.upgrade("replicas=5")
		q.check()
	})
}
