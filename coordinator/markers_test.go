package coordinator

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/internal/adoption/mirror"
	"github.com/kcoord/kcoord/coordinator/txn"
)

func TestMissingPartitionGetsItsMarker(t *testing.T) {
	for name, meanwhile := range map[string]func(*world){
		"nothing":                 func(*world) {},
		"an election":             (*world).elect,
		"a restart at its return": func(w *world) { w.heal(); w.restart() },
		"a restore":               func(w *world) { w.save(); w.restore(true) },
		"a restore at its return": func(w *world) { w.save(); w.heal(); w.restore(true) },
	} {
		for _, version := range []int16{1, 2} {
			for _, outcome := range []string{"commit", "abort"} {
				inWorld(t, fmt.Sprint(name, " ", version, " ", outcome), func(w *world) {
					p := w.client("p", version)
					x := p.write(0)
					w.hide(0)
					p.end(outcome == "commit")
					w.wait(2 * time.Second)
					if next := p.commit(1); next == nil || w.outcomes(next) != "commit" {
						w.fatalf("the producer cannot go on: code %d", p.code)
					}
					w.wait(10 * time.Minute)
					meanwhile(w)
					w.heal()
					w.wait(30 * time.Second)
					w.expect("the transaction", x, outcome)
				})
			}
		}
	}
}

// proxiedTopic is a cluster whose deletions pass through kcoord.
type proxiedTopic struct{ changingTopic }

func (*proxiedTopic) SawDeletion([16]byte) bool { return true }
func (*proxiedTopic) SilentSince() time.Time    { return time.Time{} }

func TestMirrorWaitsForMissingMarker(t *testing.T) {
	end := func(w *world, isCommit bool) {
		p := w.client("p", 1)
		p.write(0)
		txnAsk[txn.Response](w.node, txn.AddOffsets{Partition: w.node.groups.Partition("g"), AddOffsetsToTxnRequest: &kmsg.AddOffsetsToTxnRequest{
			TransactionalID: "p", Group: "g", ProducerID: int64(p.producer.ID), ProducerEpoch: int16(p.producer.Epoch),
		}})
		txnAsk[txn.Response](w.node, txn.VerifyOffsets{TransactionalID: "p", Producer: *p.producer, Group: "g", Partition: w.node.groups.Partition("g")})
		w.hide(0)
		p.end(isCommit)
		w.wait(time.Minute)
	}
	expectHeld := func(w *world, want bool) {
		commits, err := mirrorStore{w.node}.Committing()
		got := slices.ContainsFunc(commits, func(c mirror.Commit) bool { return c.Concerns("g") && slices.Equal(c.Missing, []string{"t-0"}) })
		if got != want || err != nil {
			w.fatalf("the mirror waits: %t, want %t: %v", got, want, err)
		}
	}
	inWorld(t, "until the partition returns", func(w *world) {
		end(w, true)
		expectHeld(w, true)
		w.elect()
		expectHeld(w, true)
		w.heal()
		w.wait(30 * time.Second)
		expectHeld(w, false)
	})
	inWorld(t, "for a limited time", func(w *world) {
		end(w, true)
		w.wait(58 * time.Minute)
		expectHeld(w, true)
		w.wait(2 * time.Minute)
		expectHeld(w, false)
	})
	inWorld(t, "not after an abort", func(w *world) {
		end(w, false)
		expectHeld(w, false)
	})
	inWorld(t, "not after a deletion that kcoord has seen", func(w *world) {
		var topics proxiedTopic
		topics.show(1)
		w.reopen(&notedBackend{Backend: w.store.Crash()}, Options{Topics: &topics, Catalog: topics.catalog.Load})
		end(w, true)
		expectHeld(w, false)
	})
}

func TestMissingMarkerExpires(t *testing.T) {
	inWorld(t, "after 30 days", func(w *world) {
		p := w.client("p", 1)
		p.write(0)
		w.hide(0)
		p.end(true)
		w.wait(30*24*time.Hour - time.Minute)
		if got := w.node.comparison.UnwrittenMarkers("p"); !slices.Equal(got, []string{"t-0"}) {
			w.fatalf("before the retention time, the unwritten markers are %q", got)
		}
		w.wait(2 * time.Minute)
		w.restart()
		if got := w.node.comparison.UnwrittenMarkers("p"); len(got) > 0 {
			w.fatalf("after the retention time, the unwritten markers are %q", got)
		}
	})
}

func TestNextTransactionWaitsForMissingMarker(t *testing.T) {
	begin := func(w *world) (*modelClient, *modelTxn) {
		p := w.client("p", 1)
		x := p.write(0)
		w.hide(0, 1, 2)
		p.end(true)
		w.wait(10 * time.Minute)
		return p, x
	}
	inWorld(t, "the topic returns", func(w *world) {
		p, x := begin(w)
		w.heal()
		p.add(0)
		next := p.write(0)
		p.end(false)
		w.expect("the commit", x, "commit")
		w.expect("the next transaction", next, "abort")
	})
	inWorld(t, "the topic is created again", func(w *world) {
		p, _ := begin(w)
		if isDue, _ := w.node.MissingMarker(p.producer.ID, "t", 0); !isDue {
			w.fatalf("the marker is not due")
		}
		r, _ := txnAsk[txn.Result](w.node, txn.AddImplicit{TransactionalID: "p", Producer: *p.producer, Topics: partitionOfT(0)})
		if r.Code != kerr.UnknownTopicOrPartition.Code {
			w.fatalf("a Produce for the deleted topic: code %d", r.Code)
		}
		w.locked(func() { w.partitions[0] = modelPartition{} })
		if !p.add(0) || len(w.partitions[0].producers) > 0 {
			w.fatalf("code %d, and the new topic has the markers %v", p.code, w.partitions[0].producers)
		}
	})
	inWorld(t, "the topic is created again, and the brokers are slow", func(w *world) {
		p, _ := begin(w)
		w.surveyTime.Store(int64(2 * time.Second))
		w.locked(func() { w.partitions[0] = modelPartition{} })
		began := time.Now()
		if !p.add(0) || time.Since(began) > 3*time.Second {
			w.fatalf("code %d after %s", p.code, time.Since(began))
		}
	})
	for name, c := range map[string]struct {
		id          byte
		forgetsID   bool
		wantMarkers int
	}{
		"the same topic":                      {id: 1, wantMarkers: 1},
		"a new topic":                         {id: 2},
		"a new topic, and the old id is lost": {id: 2, forgetsID: true},
	} {
		inWorld(t, "after an abort, "+name, func(w *world) {
			var topics changingTopic
			topics.show(1)
			w.reopen(&notedBackend{Backend: w.store.Crash()}, Options{Topics: &topics, Catalog: topics.catalog.Load})
			p := w.client("p", 1)
			p.add(0)
			w.wait(time.Second)
			w.hide(0, 1, 2)
			topics.show(0)
			if _, err := w.node.DeleteTopicOffsets(deletedTopic); err != nil {
				w.fatalf("%v", err)
			}
			if c.forgetsID {
				w.restart()
			}
			p.end(false)
			w.wait(time.Minute)
			w.restart()
			w.locked(func() { w.partitions[0], w.topicID = modelPartition{}, c.id })
			w.wait(time.Minute)
			if !p.add(0) || len(w.partitions[0].producers) != c.wantMarkers {
				w.fatalf("code %d, and the topic has the markers %v", p.code, w.partitions[0].producers)
			}
		})
	}
	inWorld(t, "an abort without records has a marker in flight", func(w *world) {
		p := w.client("p", 1)
		p.add(0)
		w.delayMarkers(0)
		p.end(false)
		w.hide(0)
		w.wait(2 * time.Second)
		w.settle()
		next := p.write(0)
		w.deliverLate()
		p.end(true)
		w.expect("the next transaction", next, "commit")
	})
	inWorld(t, "a backup has a marker that was written later", func(w *world) {
		p, x := begin(w)
		w.save()
		w.heal()
		p.add(0)
		next := p.write(0)
		w.restore(true)
		w.expect("the commit", x, "commit")
		w.restart()
		w.expect("the next transaction", next, "open")
	})
}

func TestRestoreWhileBrokersListNoTopics(t *testing.T) {
	for name, c := range map[string]struct {
		play func(*world, *modelClient)
		want string
	}{
		"committed":        {func(w *world, p *modelClient) { p.end(true); w.save() }, "commit commit"},
		"ongoing":          {func(w *world, p *modelClient) { w.save() }, "open open"},
		"partly committed": {func(w *world, p *modelClient) { w.save(); p.end(true) }, "commit open"},
	} {
		for _, version := range []int16{1, 2} {
			inWorld(t, fmt.Sprint(name, " ", version), func(w *world) {
				p := w.client("p", version)
				x := p.write(0, 1)
				w.takeOffline(1)
				c.play(w, p)
				w.hide(0, 1, 2)
				w.restore(true)
				w.wait(time.Minute)
				if w.client("p", version).producer == nil {
					w.fatalf("a new producer cannot start")
				}
				w.restart()
				w.expect("the transaction", x, c.want)
			})
		}
	}
}

func TestMissingPartitionMayHaveTheOnlyMarker(t *testing.T) {
	for name, restore := range map[string]func(*world){
		"one is missing":    func(w *world) { w.hide(0); w.restore(true) },
		"one returns later": func(w *world) { w.hide(0, 1); w.restore(true); w.wait(time.Minute) },
		"one does not answer at its return": func(w *world) {
			w.hide(0, 1)
			w.restore(true)
			w.heal()
			w.locked(func() { w.partitions[0].isSilent = true })
			w.wait(time.Minute)
		},
	} {
		for _, version := range []int16{1, 2} {
			for isCommit, want := range map[bool]string{true: "commit open", false: "open open"} {
				inWorld(t, fmt.Sprint(name, " ", version, " ", isCommit), func(w *world) {
					p := w.client("p", version)
					x := p.write(0, 1)
					w.save()
					if isCommit {
						w.takeOffline(1)
						p.end(true)
					}
					restore(w)
					w.heal()
					w.hide(0)
					w.wait(time.Minute)
					w.heal()
					w.wait(time.Minute)
					w.expect("the transaction", x, want)
				})
			}
		}
	}
}

func TestMissingPartitionHoldsPartitionsThatTheBackupLacks(t *testing.T) {
	for _, version := range []int16{1, 2} {
		inWorld(t, fmt.Sprint("version ", version), func(w *world) {
			p := w.client("p", version)
			p.write(0)
			w.save()
			x := p.write(1)
			w.takeOffline(1)
			p.end(true)
			w.heal()
			w.hide(0)
			w.restore(true)
			w.wait(time.Minute)
			w.heal()
			w.wait(time.Minute)
			w.expect("the transaction", x, "commit open")
		})
	}
}

func TestCommitInDoubtIsRemembered(t *testing.T) {
	inWorld(t, "version 1", func(w *world) {
		p := w.client("p", 1)
		p.commit(0)
		w.takeOffline(0)
		x := p.commit(0)
		w.save()
		w.restore(true)
		w.expect("the commit", x, "open")
		w.client("p", 1)
		w.restart()
		if isDue, mayBeCommit := w.node.MissingMarker(p.producer.ID, "t", 0); isDue || !mayBeCommit {
			w.fatalf("isDue is %v, and mayBeCommit is %v", isDue, mayBeCommit)
		}
	})
}

func TestEpochRisesAboveTheBrokers(t *testing.T) {
	const later = 1_500_000_000
	for _, isMissed := range []bool{false, true} {
		inWorld(t, fmt.Sprint("the survey misses the partition: ", isMissed), func(w *world) {
			p := w.client("p", 1)
			p.write(0)
			w.save()
			w.epoch.Store(later)
			w.restart()
			p.end(true)
			x := p.write(0)
			if isMissed {
				w.hide(0)
			}
			w.restore(true)
			if epoch := w.epoch.Load(); !isMissed && epoch != later+2 {
				w.fatalf("the stored epoch is %d", epoch)
			}
			w.expect("the open transaction", x, "open")
			w.decideAll(false)
			w.expect("the aborted transaction", x, "abort")
		})
	}
	inWorld(t, "a tool has written the highest epoch", func(w *world) {
		p, bystander := w.client("p", 1), w.client("bystander", 1)
		w.locked(func() {
			w.mark(0, kmsg.WriteTxnMarkersRequestMarker{ProducerID: int64(p.producer.ID), CoordinatorEpoch: math.MaxInt32})
		})
		p.commit(0)
		w.wait(10 * time.Minute)
		w.restart()
		w.expect("the bystander", bystander.commit(0), "commit")
		if epoch := w.epoch.Load(); epoch < 0 || epoch > math.MaxInt32-1<<25 {
			w.fatalf("the stored epoch is %d", epoch)
		}
	})
}
