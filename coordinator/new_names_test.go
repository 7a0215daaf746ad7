package coordinator

import (
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/memlog"
)

// After many new names, a shard no longer reads the private records of each one.
func TestDeletedGroupsKeepTheirOwnerAmongNewNames(t *testing.T) {
	withOwners(t, func(t *testing.T, w *ownersWorld) {
		leaveOnlyRecord := func(id string) {
			w.brokers.deleted = true
			do[*kmsg.OffsetCommitResponse](t, w.Node, commit(id, "t", 1))
			w.brokers.deleted = false
			if err := w.owners.Write(t.Context(), entity.Name{ID: id}, ownership.Record{Label: "test", Value: []byte("x")}); err != nil {
				t.Fatal(err)
			}
			do[group.GroupDeleted](t, w.Node, group.Delete{Group: id})
		}
		leaveOnlyRecord("broker-before")
		w.crash()
		for i := range 1000 {
			w.expect(fmt.Sprint("new-", i), ownership.Kcoord)
		}
		leaveOnlyRecord("broker-after")
		time.Sleep(time.Minute)
		for _, id := range []string{"broker-before", "broker-after"} {
			s := w.groups.Of(id)
			s.Evict(time.Now().Add(time.Hour))
			s.Look(func(m shards.GroupMachine) {
				if m.Has(id) {
					t.Errorf("%s is still in memory", id)
				}
			})
			w.expect(id, ownership.Kcoord)
		}
	})
}

// replaceLog restarts the node with other options and another log.
func (w *ownersWorld) replaceLog(b *memlog.Backend, o Options) {
	w.Close()
	w.backend.Close()
	w.backend, w.options = b, o
	w.open()
}

// expectNew checks who gets a new group and a new transactional id.
func (w *ownersWorld) expectNew(groups, txns ownership.Owner) {
	w.t.Helper()
	for kind, want := range map[entity.Kind]ownership.Owner{entity.Group: groups, entity.Txn: txns} {
		got := w.ask(ownership.Question{Name: entity.Name{Kind: kind, ID: rand.Text()}}).Owner
		if stay := w.NewNamesStayAtBroker(kind); got != want || stay != (want == ownership.Broker) {
			w.t.Errorf("a new %s goes to %s, and NewNamesStayAtBroker is %t, want %s", kind, got, stay, want)
		}
	}
}

func (w *ownersWorld) moveNew(o MoveOptions, want MoveStatus) MoveReport {
	w.t.Helper()
	r, err := w.MoveNewNames(w.t.Context(), o)
	if r.Status != want || err != nil {
		w.t.Errorf("%+v: got %+v and %v, want %s", o, r, err, want)
	}
	return r
}

func TestOnlyANewLogBeginsAtTheBroker(t *testing.T) {
	withOwners(t, func(t *testing.T, w *ownersWorld) {
		w.options.BeginsAtBroker = true
		w.crash()
		w.expectNew(ownership.Kcoord, ownership.Kcoord)

		w.replaceLog(memlog.New(Index), w.options)
		w.expectNew(ownership.Broker, ownership.Broker)
		w.options.BeginsAtBroker = false
		w.crash()
		w.expectNew(ownership.Broker, ownership.Broker)
	})
}

func TestFirstChoiceSurvivesACrashAtEachWrite(t *testing.T) {
	withOwners(t, func(t *testing.T, w *ownersWorld) {
		w.options.BeginsAtBroker = true
		o, first := w.allOptions(), memlog.New(Index)
		defer first.Close()
		o.Backend, o.Log = first, zerolog.Nop()
		first.Hold()
		opened := make(chan *Node, 1)
		go func() {
			n, err := Open(o)
			if err != nil {
				t.Error(err)
			}
			opened <- n
		}()
		for isOpen := false; !isOpen; first.Release(1) {
			synctest.Wait()
			isOpen = len(opened) > 0
			w.replaceLog(first.Durable(), w.options)
			w.expectNew(ownership.Broker, ownership.Broker)
		}
		first.Release(-1)
		(<-opened).Close()
	})
}

func TestLogOfAWatchCountsAsNew(t *testing.T) {
	afterWatch := Options{BeginsAtBroker: true, WasWatchOnly: true}
	withOwners(t, func(t *testing.T, w *ownersWorld) {
		w.replaceLog(w.backend.Durable(), afterWatch)
		w.expectNew(ownership.Broker, ownership.Broker)
		w.moveNew(MoveOptions{Kind: entity.Group, To: ownership.Kcoord}, MoveDone)
		w.crash()
		w.expectNew(ownership.Kcoord, ownership.Broker)
	})
	withOwners(t, func(t *testing.T, w *ownersWorld) { // an older release has coordinated since the watch
		do[*kmsg.OffsetCommitResponse](t, w.Node, commit("billing", "t", 1))
		w.replaceLog(w.backend.Durable(), afterWatch)
		w.expectNew(ownership.Kcoord, ownership.Kcoord)
	})
}

func TestMoveNewNames(t *testing.T) {
	withOwners(t, func(t *testing.T, w *ownersWorld) {
		do[*kmsg.OffsetCommitResponse](t, w.Node, commit("billing", "t", 1))
		w.moveNew(MoveOptions{Kind: entity.Group, To: ownership.Kcoord}, MoveUnchanged)
		w.moveNew(MoveOptions{Kind: entity.Group, To: ownership.Broker, DryRun: true}, MovePlanned)
		w.expectNew(ownership.Kcoord, ownership.Kcoord)
		w.moveNew(MoveOptions{Kind: entity.Group, To: ownership.Broker}, MoveDone)
		w.expectNew(ownership.Broker, ownership.Kcoord)
		w.expect("billing", ownership.Kcoord)

		w.moveNew(MoveOptions{Kind: entity.Txn, To: ownership.Broker}, MoveDone)
		w.moveNew(MoveOptions{Kind: entity.Group, To: ownership.Kcoord}, MoveDone)
		w.crash()
		w.expectNew(ownership.Kcoord, ownership.Broker)

		w.LeaveToBroker(regexp.MustCompile("^[^n].*$"), nil)
		w.expect("old", ownership.Broker)
		if w.NewNamesStayAtBroker(entity.Group) {
			t.Error("a pattern for some groups counts as one for all")
		}
		w.LeaveToBroker(regexp.MustCompile("^.*$"), nil)
		w.expectNew(ownership.Broker, ownership.Broker)
	})
}

func TestGiveBackCoversARunningLookup(t *testing.T) {
	withOwners(t, func(t *testing.T, w *ownersWorld) {
		w.brokers.loadedAt = time.Now().Add(time.Second)
		done := make(chan struct{})
		go func() { defer close(done); w.expect("late", ownership.Broker) }()
		synctest.Wait()
		w.moveNew(MoveOptions{Kind: entity.Group, To: ownership.Broker}, MoveDone)
		<-done
	})
}

func TestClusterCanRefuseNewNames(t *testing.T) {
	withOwners(t, func(t *testing.T, w *ownersWorld) {
		w.replaceLog(memlog.New(Index), Options{
			BeginsAtBroker:       true,
			CheckOffsetsReplicas: func() error { return errors.New("no sidecar") },
			CheckVerification:    func() (bool, error) { return false, errors.New("no verification") },
		})
		for kind, want := range map[entity.Kind]string{entity.Group: "no sidecar", entity.Txn: "no verification"} {
			for _, dryRun := range []bool{true, false} {
				if r := w.moveNew(MoveOptions{Kind: kind, To: ownership.Kcoord, DryRun: dryRun}, MoveRefused); r.Detail != want {
					t.Errorf("the reason is %q, want %q", r.Detail, want)
				}
			}
		}
		w.expectNew(ownership.Broker, ownership.Broker)
	})
}

func TestObstacleLeavesNewNamesToTheBroker(t *testing.T) {
	withOwners(t, func(t *testing.T, w *ownersWorld) {
		w.Node.LeaveAllToBroker(errors.New("they verify"))
		w.expectNew(ownership.Broker, ownership.Broker)
		if r := w.moveNew(MoveOptions{Kind: entity.Group, To: ownership.Kcoord}, MoveRefused); r.Detail != "they verify" {
			t.Errorf("the reason is %q", r.Detail)
		}
		w.Node.LeaveAllToBroker(nil)
		w.expectNew(ownership.Kcoord, ownership.Kcoord)
	})
}

// The stored form must not change, because later releases read it.
func TestStoredOwnerOfNewNames(t *testing.T) {
	withOwners(t, func(t *testing.T, w *ownersWorld) {
		logWith := func(key, value string) *memlog.Backend {
			b := memlog.New(Index)
			if err := wait.Store(t.Context(), b.Open, upgrade.LedgerShard-10, []storage.Record{{Key: []byte(key), Value: []byte(value)}}); err != nil {
				t.Fatal(err)
			}
			return b
		}
		w.replaceLog(logWith("kcoord.new.groups", "broker"), Options{})
		w.expectNew(ownership.Broker, ownership.Kcoord)
		w.replaceLog(logWith("kcoord.new.transactional.ids", "broker"), Options{})
		w.expectNew(ownership.Kcoord, ownership.Broker)

		o := w.allOptions()
		o.Backend = logWith("kcoord.new.groups", "nobody")
		defer o.Backend.Close()
		if _, err := Open(o); err == nil || !strings.Contains(err.Error(), `unknown value "nobody"`) {
			t.Errorf("opening a log with an unknown owner: %v", err)
		}
	})
}
