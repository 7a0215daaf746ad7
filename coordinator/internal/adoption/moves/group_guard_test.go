package moves_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// expectCheck sends a commit without a member on its way to the broker.
func (w *world) expectCheck(epoch int16, want error) {
	w.t.Helper()
	q := ownership.Question{Name: entity.Name{ID: "g"}, Commit: &ownership.Commit{
		By: history.Actor{TransactionalID: "x", Generation: -1}, Version: 4, ProducerID: 7, Epoch: epoch,
		Offsets: []ownership.CommitOffset{{Topic: "t", TopicID: topicID, Offset: 20}},
	}}
	a := w.kcoord.Owners(w.t.Context(), []ownership.Question{q})[0]
	if got := kerr.ErrorForCode(a.Refusal); a.Owner != ownership.Broker || got != want { //nolint:errorlint // it comes from an error code
		w.t.Errorf("the owner is %v, and the commit gets %v, want %v", a.Owner, got, want)
	}
}

func TestGuardedGroups(t *testing.T) {
	setPolicy := func(w *world, p group.LegacyPolicy) {
		w.config.LegacyTxnCommit = p
		w.kcoord.Configure(w.config)
	}
	passToBroker := func(w *world) {
		setPolicy(w, group.DenyLegacy)
		w.must(outsider("g").commit(w.kcoord, 10))
		_, err := w.kcoord.GiveBackEmpty(w.t.Context(), "g", "streams")
		w.must(err)
	}
	cure := func(w *world, refusals int64) {
		if !do[bool](w.kcoord, group.EndRefusals{Group: "g", Refusals: refusals}) {
			w.t.Errorf("the group does not have %d refusals", refusals)
		}
	}
	inWorld(t, "the check and a refusal outlast a restart, until a cure and a give-back", func(w *world) {
		passToBroker(w)
		w.expectCheck(0, kerr.UnknownMemberID)
		w.kcoord.Close()
		w.start()
		if report, err := w.kcoord.MemberChecks(); err != nil || len(report.Groups) != 1 || report.Groups[0].Denied != 1 {
			w.t.Errorf("%+v, %v", report, err)
		}
		w.expect(giveBack, "kcoord groups cure g")
		w.expect(take, "kcoord groups cure g")
		cure(w, 1)
		w.expectCheck(1, kerr.UnknownMemberID)
		cure(w, 1)
		w.expect(giveBack, "no longer checks")
		w.expectCheck(2, nil)
	})
	inWorld(t, "a take keeps a refusal from after its plan", func(w *world) {
		passToBroker(w)
		w.failWith(func(r kmsg.Request) error {
			if r.Key() == kmsg.OffsetFetch.Int16() {
				w.failWith(nil)
				w.expectCheck(0, kerr.UnknownMemberID)
			}
			return nil
		})
		w.expect(take, "kcoord groups cure g")
		cure(w, 1)
	})
	inWorld(t, "only an accepted commit shows that a producer names a member now", func(w *world) {
		passToBroker(w)
		setPolicy(w, group.AllowLegacy)
		w.expectCheck(0, nil)
		for rows, outcome := range []history.Outcome{history.NotAccepted, history.Accepted} {
			passage := &history.Passage{Outcome: outcome, By: history.Actor{TransactionalID: "x", MemberID: "m", Generation: 1}}
			w.kcoord.Owners(w.t.Context(), []ownership.Question{{Name: entity.Name{ID: "g"}, Passage: passage}})
			if report, err := w.kcoord.MemberChecks(); err != nil || len(report.Groups) != 1-rows {
				w.t.Errorf("after the outcome %d: %+v, %v", outcome, report, err)
			}
		}
	})
	inWorld(t, "an exemption applies only after the cure", func(w *world) {
		passToBroker(w)
		w.expectCheck(0, kerr.UnknownMemberID)
		setPolicy(w, group.AllowLegacy)
		w.expectCheck(1, kerr.UnknownMemberID)
		cure(w, 2)
		w.expectCheck(1, nil)
	})
	inWorld(t, "a take and an operator's give-back leave no check", func(w *world) {
		passToBroker(w)
		w.expect(take, "moved")
		w.expect(giveBack, "moved")
		w.expectCheck(0, nil)
	})
	inWorld(t, "a new group is guarded while the broker has it", func(w *world) {
		setPolicy(w, group.DenyLegacy)
		_, err := w.kcoord.Owner(w.t.Context(), ownership.Question{Name: entity.Name{ID: "g"}, Claim: true, Guard: true})
		w.must(err)
		w.expectCheck(0, kerr.UnknownMemberID)
		<-time.After(61 * time.Minute) // the broker has never created it
		if status, err := w.kcoord.Inspect(w.t.Context(), entity.Name{ID: "g"}); err != nil || len(status.Records) > 0 {
			w.t.Errorf("%+v, %v", status, err)
		}
	})
}
