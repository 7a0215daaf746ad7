package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// inDoubt confirms all suspects, because the model's brokers have no transactions of their own.
func (w *world) inDoubt() []InDoubt {
	found, err := w.node.Doubts().SearchDoubts(context.Background())
	var confirmed []InDoubt
	for id, suspect := range found.Suspects {
		suspect.Producer.ID = id
		confirmed = append(confirmed, suspect)
	}
	if err = cmp.Or(err, w.node.Doubts().ConfirmDoubts(confirmed, len(found.Unavailable) == 0)); err != nil {
		w.fatalf("%v", err)
	}
	return w.node.Doubts().InDoubt()
}

func (w *world) decide(x InDoubt, commit bool) bool {
	isDecided, err := w.node.Doubts().Decide(x, commit)
	if err != nil {
		w.fatalf("%v", err)
	}
	return isDecided
}

func (w *world) decideAll(commit bool) {
	for _, x := range w.inDoubt() {
		w.decide(x, commit)
	}
}

// A commit is acknowledged, and the disk is lost before the markers. Only the operator ends that transaction.
func TestRestoreAbortsNoCommit(t *testing.T) {
	for _, version := range []int16{1, 2} {
		for _, saved := range []string{"before the id", "before the transaction", "during the transaction"} {
			for commit, want := range map[bool]string{true: "commit commit", false: "abort abort"} {
				inWorld(t, fmt.Sprint(version, " ", saved, " ", commit), func(w *world) {
					saveIf := func(now string) {
						if saved == now {
							w.save()
						}
					}
					saveIf("before the id")
					p := w.client("p", version)
					p.commit(2)
					saveIf("before the transaction")
					p.write(0)
					saveIf("during the transaction")
					x := p.write(1)
					w.takeOffline(0)
					w.takeOffline(1)
					p.end(true)
					w.node.Close()
					w.heal()
					w.restore(true)

					w.wait(time.Hour) // longer than the timeout
					next := w.client("p", version).commit(2)
					w.restart()
					w.elect()
					w.expect("the next producer's transaction", next, "commit")
					all := w.inDoubt()
					if got := w.outcomes(x); got != "open open" || len(all) != 1 || all[0].Topics.Len() != 2 {
						w.fatalf("the records are %q, and in doubt are %+v", got, all)
					}
					if isLogged := saved != "before the id"; isLogged != (all[0].TransactionalID == "p") {
						w.fatalf("the transactional id is %q", all[0].TransactionalID)
					}

					// The decision outlasts a crash between its markers.
					w.takeOffline(1)
					part := InDoubt{Producer: all[0].Producer, Topics: partitionOfT(0)}
					if w.decide(part, commit) || !w.decide(all[0], commit) || w.decide(all[0], !commit) {
						w.fatalf("only the first decision about all partitions may count")
					}
					w.wait(time.Second)
					w.restart()
					w.expect("the decided transaction", x, want)
					if left := w.inDoubt(); len(left) > 0 {
						w.fatalf("still in doubt: %+v", left)
					}
				})
			}
		}
	}
}

func TestPartitionThatWasOfflineIsSearchedLater(t *testing.T) {
	for name, restarts := range map[string]bool{"the producer restarts": true, "the producer is gone": false} {
		inWorld(t, name, func(w *world) {
			p := w.client("p", 2)
			w.save()
			x := p.write(0)
			w.takeOffline(0)
			p.end(true)
			w.restore(true)
			if restarts {
				w.client("p", 2)
			}
			if all := w.inDoubt(); len(all) > 0 {
				w.fatalf("in doubt: %+v", all)
			}
			w.settle()
			w.decideAll(true)
			w.expect("the commit", x, "commit")
		})
	}
}

// With transaction version 2, the epochs show that a transaction has got some of its markers.
func TestPartlyCommittedTransactionIsNamed(t *testing.T) {
	for _, isLogged := range []bool{true, false} {
		for _, isDecided := range []bool{true, false} {
			inWorld(t, fmt.Sprint(isLogged, isDecided), func(w *world) {
				w.save()
				p := w.client("p", 2)
				p.commit(2)
				p.write(0)
				p.write(1)
				if isLogged {
					w.save()
				}
				if isDecided {
					w.takeOffline(1)
					p.end(true)
					w.wait(time.Second)
				}
				w.node.Close()
				w.heal()
				w.restore(true)
				if all := w.inDoubt(); len(all) != 1 || all[0].MayBeCommit != isDecided {
					w.fatalf("in doubt: %+v", all)
				}
			})
		}
	}
}

// With version 1, only a logged partition without open records shows a partial commit.
func TestPartlyCommittedTransactionOfVersion1IsNamed(t *testing.T) {
	for _, by := range []string{"nobody", "kcoord", "another tool"} {
		inWorld(t, by, func(w *world) {
			p := w.client("p", 1)
			p.commit(2)
			p.write(0)
			p.write(1)
			w.save()
			if by == "kcoord" {
				w.takeOffline(1)
				p.end(true)
				w.wait(time.Second)
			}
			w.node.Close()
			w.heal()
			w.restore(true)
			if by == "another tool" {
				w.inDoubt()
				w.locked(func() {
					w.mark(0, kmsg.WriteTxnMarkersRequestMarker{ProducerID: int64(p.producer.ID), ProducerEpoch: int16(p.producer.Epoch), Committed: true})
				})
			}
			if all := w.inDoubt(); len(all) != 1 || all[0].MayBeCommit != (by != "nobody") {
				w.fatalf("in doubt: %+v", all)
			}
		})
	}
}

func TestDecisionAfterGiveBack(t *testing.T) {
	inWorld(t, "a commit", func(base *world) {
		x := base.client("x", 2).write(0)
		base.save()
		base.restore(true)
		all := base.inDoubt()
		w := newLateWorld(base, 2)
		w.move()
		if !w.isAtBroker() || !w.decide(all[0], true) {
			w.fatalf("the id is not at the broker, or its transaction is not in doubt")
		}
		w.expect("the transaction", x, "commit")
	})
}

// The partition without a marker is missing during the restore, and returns later.
func TestPartlyCommittedTransactionIsNamedAfterItsPartitionReturns(t *testing.T) {
	for _, version := range []int16{1, 2} {
		for _, isDecided := range []bool{true, false} {
			inWorld(t, fmt.Sprint(version, isDecided), func(w *world) {
				p := w.client("p", version)
				p.commit(2)
				p.write(0)
				p.write(1)
				w.save()
				if isDecided {
					w.takeOffline(1)
					p.end(true)
					w.wait(time.Second)
				}
				w.node.Close()
				w.heal()
				w.hide(1)
				w.restore(true)
				w.wait(time.Minute)
				w.settle()
				if all := w.inDoubt(); len(all) != 1 || all[0].MayBeCommit != isDecided {
					w.fatalf("in doubt: %+v", all)
				}
			})
		}
	}
}
