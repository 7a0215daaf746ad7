package moves_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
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
		"nameless other pause":            refused,
		"nameless named":                  noCost,
		"nameless exempt":                 noCost,
		"denied":                          noCost,
		"nameless restart":                "refused: kcoord has not seen whether",
		"nameless restart exempt":         noCost,
		"nameless restart pause":          "refused: kcoord has not seen whether",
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
				w.owner("g", m.id)
				w.expect(forceTake, "moved")
			} else {
				w.expect(take, "moved")
			}
		})
	}
}

// TestTakeOfStoppedGroups has groups whose commits have not passed through kcoord.
func TestTakeOfStoppedGroups(t *testing.T) {
	inWorld(t, "three groups", func(w *world) {
		w.config.LegacyTxnCommit, w.config.LegacyTxnCommitOf = group.DenyLegacy, map[string]group.LegacyPolicy{"exempt": group.AllowLegacy}
		w.kcoord.Configure(w.config)
		w.must(outsider("plain").commit(w.broker, 5))
		commitInTxn(w.broker, "exempt", 5)
		commitInTxn(w.broker, "g", 5)
		endTxn(w.broker, true)
		expect := func(c coordinator.MoveOptions, dryRun bool, want string) {
			got := map[string]coordinator.MoveStatus{}
			c.DryRun = dryRun
			w.must(w.kcoord.Move(w.t.Context(), []string{"exempt", "g", "plain"}, c, func(r coordinator.MoveReport) {
				got[r.Name] = r.Status
				if r.Status == coordinator.MovePlanned && strings.Contains(r.Detail, "would refuse") != (r.Name == "g") {
					w.t.Errorf("the plan for %s: %s", r.Name, r.Detail)
				}
			}))
			if fmt.Sprint(got) != "map["+want+"]" {
				w.t.Errorf("got %v, want %s", got, want)
			}
		}
		expect(take, true, "exempt:planned g:refused plain:planned")
		expect(forceTake, true, "exempt:planned g:planned plain:planned")
		expect(take, false, "exempt:moved g:refused plain:moved")
		w.expectOwner(w.broker, 5)
		expect(forceTake, false, "exempt:unchanged g:moved plain:unchanged")
		w.expectOwner(w.kcoord, 5)
	})
}

// TestTakeOfABusyTransactionalGroup has a producer whose TxnOffsetCommit is nearly always at the broker.
func TestTakeOfABusyTransactionalGroup(t *testing.T) {
	inWorld(t, "busy, after a commit without a response", func(w *world) {
		m := w.runningAtBroker(true)
		w.owner("g", m.id)
		var committed int64
		var producing sync.WaitGroup
		ask := func(p *history.Passage) ownership.Answer {
			return w.kcoord.Owners(w.t.Context(), []ownership.Question{{Name: entity.Name{ID: "g"}, Passage: p}})[0]
		}
		ask(&history.Passage{ID: 2, By: history.Actor{TransactionalID: "x", MemberID: m.id}})
		time.Sleep(5 * time.Second)
		ctx, stop := context.WithCancel(w.t.Context())
		producing.Go(func() {
			for ctx.Err() == nil {
				p := &history.Passage{ID: 1, By: history.Actor{TransactionalID: "x", MemberID: m.id}}
				before := ask(p)
				if before.Owner != ownership.Broker {
					return
				}
				commitInTxn(w.broker, "g", committed+1)
				time.Sleep(100 * time.Millisecond)
				if after := ask(p.Answered(true)); after.Stamp != before.Stamp {
					w.t.Error("the take has interrupted a commit")
				}
				endTxn(w.broker, true)
				committed++
				time.Sleep(2 * time.Millisecond)
			}
		})
		time.Sleep(250 * time.Millisecond)
		w.expect(take, "moved")
		stop()
		producing.Wait()
		if got := offsetAt(w.kcoord, "g"); got != committed {
			w.t.Errorf("the offset is %d, want %d", got, committed)
		}
	})
	inWorld(t, "the outcome is never reported", func(w *world) {
		m := w.runningAtBroker(true)
		w.owner("g", m.id)
		p := &history.Passage{ID: 1, By: history.Actor{TransactionalID: "x", MemberID: m.id}}
		w.kcoord.Owners(w.t.Context(), []ownership.Question{{Name: entity.Name{ID: "g"}, Passage: p}})
		w.expect(take, "moved")
	})
}
