package moves_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/membercheck"
)

func TestGiveBackAfterRefusals(t *testing.T) {
	const advice = "stop the application first"
	refuse := func(w *world) {
		w.config.LegacyTxnCommit = group.DenyLegacy
		w.kcoord.Configure(w.config)
		commitInTxn(w.kcoord, "g", 20)
	}
	leave := func(w *world, m member) {
		do[any](w.kcoord, group.Leave{LeaveGroupRequest: &kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}}})
	}
	inWorld(t, "a new group without members, and a restart", func(w *world) {
		refuse(w)
		w.kcoord.Close()
		w.start()
		if report, err := w.kcoord.MemberChecks(); err != nil || len(report.Groups) != 1 || report.Groups[0].Refusals.Count != 1 {
			w.t.Errorf("%+v, %v", report, err)
		}
		w.expect(giveBack, advice)
		w.expect(forceGiveBack, "moved")
		if report, _ := w.kcoord.MemberChecks(); !report.Groups[0].IsAtBroker || report.Groups[0].Refusals.Count != 0 {
			w.t.Errorf("%+v", report)
		}
	})
	cure := func(w *world) { do[bool](w.kcoord, group.EndRefusals{Group: "g", Refusals: 1}) }
	inWorld(t, "the members leave, and the group is cured", func(w *world) {
		m := join(w.kcoord, "g", false)
		refuse(w)
		w.expect(giveBack, advice)
		leave(w, m)
		w.expect(giveBack, advice)
		cure(w)
		w.expect(giveBack, "moved")
	})
	inWorld(t, "a held group stays, and the broker has its way back", func(w *world) {
		expectCopy := func(want int64) {
			<-time.After(5 * time.Second)
			if got := offsetAt(w.broker, "g"); got != want {
				w.t.Errorf("the broker has the offset %d, want %d", got, want)
			}
		}
		w.kcoord.ConfigureMirror(coordinator.MirrorConfig{Enabled: true, Interval: time.Second, Rate: 100})
		w.must(outsider("g").commit(w.kcoord, 10))
		refuse(w)
		w.must(outsider("g").commit(w.kcoord, 15))
		expectCopy(10)
		w.expect(forceGiveBack, "it is held")
		cure(w)
		expectCopy(15)

		refuse(w)
		do[any](w.kcoord, membercheck.Begin{Group: "g"})
		expectCopy(0) // without a history, no earlier offset is known
	})
	refuseDuringMove := func(w *world) {
		m := join(w.kcoord, "g", false)
		time.AfterFunc(10*time.Second, func() {
			refuse(w)
			leave(w, m)
		})
	}
	inWorld(t, "the first refusal comes during the move", func(w *world) {
		refuseDuringMove(w)
		w.expect(giveBack, advice)
	})
	inWorld(t, "a restarted application is refused during the move", func(w *world) {
		m := join(w.kcoord, "g", false)
		refuse(w)
		leave(w, m)
		cure(w)
		refuseDuringMove(w)
		w.expect(giveBack, advice)
	})
	inWorld(t, "the first refusal comes during a forced move", func(w *world) {
		refuseDuringMove(w)
		w.expect(forceGiveBack, advice)
	})
	inWorld(t, "the refusals go on during a forced move", func(w *world) {
		refuse(w)
		refuseDuringMove(w)
		w.expect(forceGiveBack, "moved")
	})
}
