package moves_test

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/diskspace"
)

func TestGiveBackOnAFullDisk(t *testing.T) {
	inWorld(t, "lets members commit", func(w *world) {
		m := w.runningAtKcoord(false)
		w.space.Fill(diskspace.Full)
		if err := m.commit(w.kcoord, 9); !errors.Is(err, coordinator.ErrLoading) {
			w.t.Fatalf("before the give-back: %v", err)
		}
		time.AfterFunc(time.Second, func() {
			_ = m.commit(w.kcoord, 3)
			_, _ = try(w.kcoord, m.rejoinRequest())
		})
		w.expect(giveBack, "moved")
		w.expectOwner(w.broker, 3)
	})
	inWorld(t, "names the disk if they cannot", func(w *world) {
		w.runningAtKcoord(false)
		w.space.Fill(diskspace.Scarce)
		w.expect(giveBack, "within 1m0s; kcoord's disk is full")
	})
	inWorld(t, "gives members their time after a block", func(w *world) {
		m := w.runningAtKcoord(false)
		expectHeartbeat := func(want error) {
			r := do[*kmsg.HeartbeatResponse](w.kcoord, group.Heartbeat{HeartbeatRequest: &kmsg.HeartbeatRequest{Group: "g", MemberID: m.id, Generation: m.generation}})
			if err := kerr.ErrorForCode(r.ErrorCode); !errors.Is(err, want) {
				w.t.Errorf("a heartbeat got %v, want %v", err, want)
			}
		}
		time.AfterFunc(time.Second, func() {
			w.space.Fill(diskspace.Blocked)
			expectHeartbeat(nil)
			time.Sleep(20 * time.Minute) // two sessions
			w.space.Fill(diskspace.Ample)
			time.Sleep(5 * time.Second)
			expectHeartbeat(kerr.RebalanceInProgress)
			time.Sleep(45 * time.Second)
			_ = m.commit(w.kcoord, 3)
			_, _ = try(w.kcoord, m.rejoinRequest())
		})
		w.expect(giveBack, "moved")
		w.expectOwner(w.broker, 3)
	})
}
