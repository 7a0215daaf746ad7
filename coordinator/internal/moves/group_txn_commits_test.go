package moves_test

import (
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/ownership"
)

// passTxnCommit announces a transactional commit to the group g, as a node does that forwards it.
func (w *world) passTxnCommit(txnID, member string, isAccepted bool) {
	p := &history.Passage{ID: 1, By: history.Actor{TransactionalID: txnID, MemberID: member}}
	w.kcoord.Owners(w.t.Context(), []ownership.Question{{Name: entity.Name{ID: "g"}, Passage: p}})
	if isAccepted {
		commitInTxn(w.broker, "g", 5)
		endTxn(w.broker, true)
	}
	w.kcoord.Owners(w.t.Context(), []ownership.Question{{Name: entity.Name{ID: "g"}, Passage: p.Answered(isAccepted)}})
}

func TestTakeChecksTxnCommits(t *testing.T) {
	const refused, noCost = `refused: transactional id "x" commits to it without naming a member`, "planned: no rebalance$"
	for steps, want := range map[string]string{
		"nameless":                        refused,
		"nameless pause":                  refused,
		"nameless other":                  refused,
		"nameless other pause":            `planned: no rebalance; transactional id "x" has committed`,
		"nameless named":                  noCost,
		"nameless exempt":                 noCost,
		"denied":                          noCost,
		"nameless restart":                "refused: kcoord has not seen whether",
		"nameless restart exempt":         noCost,
		"nameless restart pause":          "planned: no rebalance; kcoord has not seen whether",
		"nameless restart nameless-later": refused,
		"named restart named-later":       noCost,
	} {
		inWorld(t, steps, func(w *world) {
			w.config.LegacyTxnCommit = group.DenyLegacy
			w.kcoord.Configure(w.config)
			m := w.runningAtBroker(true)
			actions := map[string]func(){
				"nameless": func() { w.passTxnCommit("x", "", true) },
				"named":    func() { w.passTxnCommit("x", m.id, true) },
				"other":    func() { w.passTxnCommit("y", m.id, true) },
				"denied":   func() { w.passTxnCommit("x", "", false) },
				"pause":    func() { time.Sleep(11 * time.Minute) },
				"restart":  func() { w.kcoord.Close(); w.start() },
				"exempt": func() {
					w.config.LegacyTxnCommitOf = map[string]group.LegacyPolicy{"g": group.AllowLegacy}
					w.kcoord.Configure(w.config)
				},
			}
			for step := range strings.FieldsSeq(steps) {
				if name, isLater := strings.CutSuffix(step, "-later"); isLater {
					time.AfterFunc(5*time.Second, actions[name])
				} else {
					actions[name]()
				}
			}
			w.owner("g", m.id)
			heartbeat := time.AfterFunc(10*time.Second, func() { w.owner("g", m.id) })
			defer heartbeat.Stop()
			if got := run(w.t.Context(), w.kcoord, planTake, "g"); !strings.HasPrefix(got+"$", want) {
				w.t.Errorf("got %q, want %q", got, want)
			}
			heartbeat.Reset(10 * time.Second)
			if strings.HasPrefix(want, "refused") {
				w.expect(take, `add "g=allow" to transaction.offset.commit.legacy.groups`)
			} else {
				w.expect(take, "moved")
			}
		})
	}
}
