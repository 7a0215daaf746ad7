package moves_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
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
		w.expect(forceGiveBack, advice)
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
}
