package coordinator

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// TestDecisionsAreFinal mixes transactions of both versions with elections, restarts, restores, changes of the version
// and late requests.
func TestDecisionsAreFinal(t *testing.T) {
	slow.LimitChecks(t)
	folder := t.TempDir()
	rapid.Check(t, func(t *rapid.T) { rapid.SyncTest(t, func(t *rapid.T) { playDecisions(t, folder) }) })
}

func playDecisions(t *rapid.T, folder string) {
	w := newWorld(t.Fatalf, folder)
	defer w.close()
	if rapid.Bool().Draw(t, "delaysLazy") {
		w.delayLazy()
	}
	mayRestore, wasRestored, wereIDsDeleted := rapid.Bool().Draw(t, "mayRestore"), false, false
	clients := []*modelClient{w.client("v1", 1), w.client("v2", 2)}
	client := func() *modelClient { return clients[rapid.IntRange(0, 1).Draw(t, "client")] }
	partition := func() int32 { return rapid.Int32Range(0, 2).Draw(t, "partition") }
	w.save()
	actions := map[string]func(*rapid.T){
		"write":   func(*rapid.T) { client().write(partition()) },
		"commit":  func(*rapid.T) { client().commit(partition(), partition()) },
		"abort":   func(*rapid.T) { client().end(false) },
		"init":    func(*rapid.T) { client().init() },
		"late":    func(*rapid.T) { client().writeLate(partition()) },
		"deliver": func(*rapid.T) { w.deliverLate() },
		"delay":   func(*rapid.T) { w.delayMarkers(partition()) },
		"offline": func(*rapid.T) { w.takeOffline(partition()) },
		"missing": func(*rapid.T) { w.hide(partition()); w.wait(2 * time.Second) },
		"settle":  func(*rapid.T) { w.settle() },
		"timeout": func(*rapid.T) { w.wait(32 * time.Second) },
		"elect":   func(*rapid.T) { w.elect() },
		"restart": func(*rapid.T) { w.restart() },
		"version": func(*rapid.T) {
			version := rapid.SampledFrom([]string{"3.9", "4.4", "2.8", "0.10.2"}).Draw(t, "version")
			wereIDsDeleted = wereIDsDeleted || version == "0.10.2"
			w.setVersion(version)
		},
		"": func(*rapid.T) { synctest.Wait(); checkDecisions(t, w) },
	}
	if mayRestore {
		actions["restore"] = func(*rapid.T) { w.restore(true); wasRestored = true }
		actions["save"] = func(*rapid.T) { w.save() }
		actions["commit and save"] = func(*rapid.T) { // backups are hardest while markers are missing
			p := partition()
			w.delayMarkers(p)
			client().commit(p, partition())
			w.save()
			w.heal()
		}
	}
	for range 4 {
		t.Repeat(actions)
	}
	w.settle()
	w.wait(26 * time.Second) // until the next lookup of missing partitions
	checkDecisions(t, w)
	if !wasRestored && (w.hasLogged("all existing transactional producers are fenced")) {
		t.Fatal("a restore was detected, but there was none")
	}
	for _, x := range w.all {
		if w.logged[x] && strings.Contains(w.outcomes(x), "open") && (!wasRestored || x.id == "v2" || !w.hasLogged("in doubt")) {
			t.Fatalf("a commit of %s stays open: %s", x.id, w.outcomes(x))
		}
	}
	// The operator can end all that is left, except the hanging transactions of a forced downgrade.
	for _, c := range clients {
		c.init()
	}
	w.settle()
	w.decideAll(true)
	w.settle()
	for _, x := range w.all {
		if got := w.outcomes(x); strings.Contains(got, "open") && !wereIDsDeleted || x.isCommitted && strings.Contains(got, "abort") {
			t.Fatalf("a transaction of %s after the operator's commits: %s", x.id, got)
		}
	}
}

func checkDecisions(t *rapid.T, w *world) {
	for _, x := range w.all {
		switch got := w.outcomes(x); {
		case strings.Contains(got, "abort") && x.isCommitted:
			t.Fatalf("an acknowledged commit of %s was aborted: %s", x.id, got)
		case strings.Contains(got, "commit") && !x.isCommitted:
			t.Fatalf("%s did not commit a transaction, but its records are: %s", x.id, got)
		}
	}
}

func inWorld(t *testing.T, name string, play func(w *world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t.Fatalf, t.TempDir())
			defer w.close()
			play(w)
		})
	})
}

func (w *world) expect(name string, x *modelTxn, want string) {
	w.settle()
	if got := w.outcomes(x); got != want {
		w.fatalf("the records of %s: %q, want %q", name, got, want)
	}
	if strings.Contains(want, "open") && !w.hasLogged("in doubt") {
		w.fatalf("%s is in doubt, but the log does not say so", name)
	}
}

// The backup has a commit without markers. Partition 0 has had an earlier transaction, and partition 1 has not.
func TestRestoredCommit(t *testing.T) {
	for _, c := range []struct {
		version        int16
		at             string
		pending, later string
	}{
		{2, "4.4", "commit commit", "open open"},
		{2, "3.9", "commit commit", "open open"},
		{1, "4.4", "open commit", "open open"},
		{1, "3.9", "open commit", "open open"},
	} {
		begin := func(w *world) (*modelClient, *modelTxn) {
			p := w.client("p", c.version)
			p.commit(0)
			w.takeOffline(0)
			w.takeOffline(1)
			x := p.commit(0, 1)
			w.setVersion(c.at)
			w.save()
			return p, x
		}
		name := fmt.Sprintf("version %d at %s", c.version, c.at)
		inWorld(t, name+", markers missing", func(w *world) {
			_, x := begin(w)
			w.restore(true)
			w.elect() // the partitions are still offline
			w.expect("the commit", x, c.pending)
			w.restart()
			w.expect("the commit after a restart", x, c.pending)
		})
		for _, how := range []string{"backup", "old snapshot", "snapshot before a restart"} {
			if how == "old snapshot" && (c.version < 2 || c.at == "3.9") {
				how = "declared snapshot" // no epoch tells it from a crash
			}
			inWorld(t, name+", later transaction, "+how, func(w *world) {
				p, x := begin(w)
				switch how {
				case "old snapshot", "declared snapshot":
					w.wait(time.Minute)
				case "snapshot before a restart":
					w.restart()
				}
				w.expect("the commit", x, "commit commit")
				later := p.write(1, 2)
				w.restore(how == "backup" || how == "declared snapshot")
				w.expect("the later transaction", later, c.later)
				p.end(true)
				if p.code == 0 {
					w.fatalf("the producer is not fenced")
				}
			})
		}
	}
}

// The backup has an ongoing transaction.
func TestRestoredOngoing(t *testing.T) {
	for _, version := range []int16{1, 2} {
		for _, c := range []struct {
			name    string
			commits bool
			want    string
		}{{"undecided", false, "open open"}, {"partly committed", true, "commit open"}} {
			inWorld(t, fmt.Sprint(c.name, " ", version), func(w *world) {
				p := w.client("p", version)
				x := p.write(0, 1)
				w.save()
				w.takeOffline(1)
				if c.commits {
					p.end(true)
				}
				w.restore(true)
				w.wait(time.Minute) // longer than the transaction's timeout
				w.expect("the transaction", x, c.want)
			})
		}
	}
}

// kcoord dies before the markers of a commit, and starts from an older copy of its folder. No note and no epoch shows the restore.
func TestUndeclaredSnapshot(t *testing.T) {
	snapshots := map[string]func(*modelClient){
		"before the transaction": func(p *modelClient) { p.w.save() },
		"during the transaction": func(p *modelClient) { p.add(0); p.w.save() },
	}
	for _, version := range []int16{1, 2} {
		for name, save := range snapshots {
			inWorld(t, fmt.Sprint(name, " ", version), func(w *world) {
				p, bystander := w.client("p", version), w.client("bystander", version)
				p.commit(0)
				save(p)
				x := p.write(0, 1)
				w.takeOffline(0)
				w.takeOffline(1)
				p.end(true)
				w.node.Close()
				w.heal()
				w.restore(false)
				w.wait(time.Minute) // longer than the transaction's timeout
				shown, _ := txnAsk[*kmsg.DescribeTransactionsResponseTransactionState](w.node, txn.Describe{TransactionalID: "p"})
				if shown.State != "Ongoing" || len(shown.Topics) != 1 || len(shown.Topics[0].Partitions) != 2 {
					w.fatalf("Kafka's tools get %+v", shown)
				}
				p.init()
				w.expect("the commit", x, "open open")
				w.decideAll(true)
				w.expect("the commit after the operator's decision", x, "commit commit")
				w.expect("the bystander", bystander.commit(2), "commit")
			})
		}
	}
}

func TestTimestampsDecideNothing(t *testing.T) {
	const year = 365 * 24 * time.Hour
	restore := func(w *world) { w.save(); w.restore(true) }
	for _, clockError := range []time.Duration{15 * time.Second, -time.Minute, year, -year} {
		for name, reopen := range map[string]func(*world){"election": (*world).elect, "crash": (*world).restart, "restore": restore} {
			inWorld(t, fmt.Sprint(name, " ", clockError), func(w *world) {
				w.locked(func() { w.clockError = clockError })
				p := w.client("p", 1)
				if name != "restore" {
					p.commit(0)
				}
				w.delayMarkers(0)
				x := p.commit(0)
				w.wait(16 * time.Second)
				reopen(w)
				w.expect("the commit", x, "commit")
				if goesOn := p.add(0); goesOn != (name != "restore") {
					w.fatalf("the producer's next transaction: code %d", p.code)
				}
			})
		}
		inWorld(t, fmt.Sprint("partly committed ", clockError), func(w *world) {
			w.locked(func() { w.clockError = clockError })
			p := w.client("p", 1)
			p.write(1)
			w.save()
			w.takeOffline(1)
			x := p.commit(0)
			w.restore(true)
			w.expect("the commit", x, "open commit")
		})
	}
}

func TestCompleteLogIsNoRestore(t *testing.T) {
	for name, reopen := range map[string]func(*world){"election": (*world).elect, "restart": (*world).restart} {
		inWorld(t, name+" after an ended epoch and a downgrade", func(w *world) {
			idle, bystander := w.client("idle", 1), w.client("bystander", 1)
			before := idle.producer
			idle.writeLate(0)
			w.locked(func() { // the marker of release 0.7.0
				w.mark(0, kmsg.WriteTxnMarkersRequestMarker{ProducerID: int64(before.ID), ProducerEpoch: int16(before.Epoch + 1), CoordinatorEpoch: w.epoch.Load()})
			})
			w.setVersion("3.9")
			x := bystander.write(1)
			reopen(w)
			bystander.end(true)
			w.expect("the bystander", x, "commit")
			idle.producer = before
			if idle.add(0) || idle.code != kerr.UnknownProducerID.Code {
				w.fatalf("the ended epoch: code %d", idle.code)
			}
		})
		inWorld(t, name+" after a late record that kcoord looks for", func(w *world) {
			w.setVersion("3.9")
			p, bystander := w.client("p", 1), w.client("bystander", 1)
			late, x := p.writeLate(0), bystander.write(1)
			w.settle()
			w.deliverLate()
			reopen(w)
			bystander.end(true)
			w.expect("the bystander", x, "commit")
			w.expect("the late record", late, "abort")
			if p.add(0) || p.code != kerr.UnknownProducerID.Code {
				w.fatalf("its producer gets code %d", p.code)
			}
		})
	}
	inWorld(t, "election after a record that the log does not explain", func(w *world) {
		p := w.client("p", 1)
		p.commit(1)
		stray := &modelTxn{} // in the producer's epoch, and in no transaction
		w.locked(func() { stray.records = append(stray.records, w.produce(0, *p.producer, time.Now())) })
		w.delayMarkers(1)
		x := p.commit(1)
		w.elect()
		w.expect("the commit", x, "commit")
		w.expect("the stray record", stray, "open")
		w.decideAll(false)
		w.expect("the stray record after the operator's abort", stray, "abort")
	})
	inWorld(t, "election after a foreign marker", func(w *world) {
		p, bystander := w.client("p", 1), w.client("bystander", 1)
		w.locked(func() {
			w.mark(0, kmsg.WriteTxnMarkersRequestMarker{ProducerID: int64(p.producer.ID), ProducerEpoch: 9})
		})
		x := bystander.write(1)
		w.elect()
		bystander.end(true)
		w.expect("the bystander", x, "commit")
	})
}

// Versions before 0.11 have no transactional ids. The downgrade must not delete a commit that lacks markers.
func TestDowngradeWaitsForCommit(t *testing.T) {
	inWorld(t, "0.10.2", func(w *world) {
		w.takeOffline(0)
		x := w.client("p", 2).commit(0)
		w.setVersion("0.10.2")
		w.elect()
		w.expect("the commit", x, "commit")
		if s := w.node.Versions.RewriteStatus(); s.Running || s.Deleted != 1 {
			w.fatalf("the rewrite: %+v", s)
		}
	})
}
