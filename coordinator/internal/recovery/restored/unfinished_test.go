package restored_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/mirror"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

func TestBypassOutlastsARestore(t *testing.T) {
	for name, c := range map[string]struct {
		atBackup, there, want offsets
		hasMembers, deniesLog bool
	}{
		"ahead":               {atBackup: offsets{0: 5000, 1: 7}, there: offsets{0: 5000, 1: 7}, want: offsets{0: 200}},
		"behind":              {atBackup: offsets{0: 5}, there: offsets{0: 5}, want: offsets{0: 200}},
		"no times":            {atBackup: offsets{0: 5000}, there: offsets{0: 5000}, deniesLog: true, want: offsets{0: 200}},
		"its client went on":  {atBackup: offsets{0: 5000}, there: offsets{0: 6000}, want: offsets{0: 200}},
		"its client is there": {atBackup: offsets{0: 100}, there: offsets{0: 6000}, hasMembers: true, want: offsets{0: 200}},
		"a later reset":       {atBackup: offsets{0: 5000}, there: offsets{0: 50}, want: offsets{0: 50}},
	} {
		inWorld(t, name, func(w *world) {
			w.backUp("g", offsets{0: 200}, offsets{0: 100})
			w.restart()
			<-time.After(time.Minute)
			w.change(func(b *broker) { b.offsets["g"], b.members["g"] = c.atBackup, c.hasMembers })
			w.ConfigureMirror(coordinator.MirrorConfig{Enabled: true, Interval: time.Second, Rate: 250})
			err := w.AwaitMirror(w.t.Context(), "g")
			if !errors.Is(err, coordinator.ErrBypassed) {
				w.t.Fatalf("the mirror finds no bypass: %v", err)
			}
			w.restore(func(b *broker) { b.offsets["g"], b.deniesLog = c.there, c.deniesLog })
			w.expectOffsets("g", c.want)
			w.expectEnd()
			status, err := w.Inspect(w.t.Context(), g)
			if err != nil || len(mirror.Unnoted(status.Records[mirror.Label], nil, listOf(c.there))) == 0 {
				w.t.Errorf("the mirror may replace the broker's offsets: %v", err)
			}
		})
	}
}

func TestUnnoticedBypassBeforeTheBackup(t *testing.T) {
	for name, c := range map[string]struct{ copied, there, want offsets }{
		"ahead":            {copied: offsets{0: 200, 1: 200}, there: offsets{0: 5000, 1: 200}, want: offsets{0: 200, 1: 200}},
		"ahead and behind": {copied: offsets{0: 200, 1: 200}, there: offsets{0: 5000, 1: 7}, want: offsets{0: 200, 1: 7}},
		"never mirrored":   {there: offsets{0: 5000}, want: offsets{0: 200, 1: 200}},
	} {
		inWorld(t, name, func(w *world) {
			w.backUp("g", offsets{0: 200, 1: 200}, c.copied)
			<-time.After(time.Minute)
			w.restore(func(b *broker) { b.offsets["g"], b.committed = c.there, w.backedUp.Add(-time.Millisecond) })
			w.expectOffsets("g", c.want)
			w.expectEnd()
			status, err := w.Inspect(w.t.Context(), g)
			if err != nil || len(mirror.Unnoted(status.Records[mirror.Label], nil, listOf(c.there))) == 0 {
				w.t.Errorf("the mirror may replace the broker's offsets: %v", err)
			}
		})
	}
}

func TestBackupOfAnUncomparedGroupKeepsItsTime(t *testing.T) {
	inWorld(t, "progress", func(w *world) {
		w.backUp("g", offsets{0: 200}, offsets{0: 200})
		w.restore(func(b *broker) { b.offsets["g"], b.isDown = offsets{0: 5000}, true })
		committed := time.Now()
		<-time.After(time.Minute)
		w.restore(func(b *broker) { b.committed, b.isDown = committed, false })
		w.expectOffsets("g", offsets{0: 5000})
	})
}

// rewrite appends records to a shard while kcoord is stopped.
func (w *world) rewrite(shard storage.ShardID, records ...storage.Record) {
	w.restartAfter(func() {
		log, err := w.disk.Open(shard, func(storage.Offset, error) {})
		w.must(err)
		w.must(log.Append(records))
		synctest.Wait()
		old := w.disk.Backend
		w.disk.Backend = old.Durable()
		w.must(old.Close())
	})
}

// damage makes an offset or a transactional id unreadable, and returns the function that repairs it.
func (w *world) damage(name entity.Name) (repair func()) {
	shard := coordinator.ShardOf(name.ID, 2)
	if name.Kind == entity.Txn {
		shard += coordinator.TxnShards
	}
	var good storage.Record
	disk := w.disk.Durable()
	log, err := disk.Open(shard, func(storage.Offset, error) {})
	w.must(err)
	w.must(log.Load([]byte(name.ID), func(_ storage.Offset, r storage.Record) error {
		var codec state.Codec
		if name.Kind == entity.Txn || codec.Decode(r).Kind == state.KindOffset {
			good = storage.Record{Key: append([]byte(nil), r.Key...), Value: append([]byte(nil), r.Value...), Time: r.Time}
		}
		return nil
	}))
	w.must(disk.Close())
	w.rewrite(shard, storage.Record{Key: good.Key, Value: []byte{0xff}, Time: good.Time})
	return func() { w.rewrite(shard, good) }
}

func (w *world) countInLog(text string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Count(w.log.String(), text)
}

func TestQuarantine(t *testing.T) {
	const end = "all restored groups and transactional ids have been compared"
	inWorld(t, "a group is compared when it can be read", func(w *world) {
		m := w.joinClassic("")
		w.commit("g", m.MemberID, m.Generation, offsets{0: 1000})
		repair := w.damage(g)
		w.restore(func(b *broker) { b.offsets["g"] = offsets{0: 100} })
		<-time.After(time.Hour)
		w.expectHeld("g")
		if w.countInLog("a restored group is in quarantine") != 1 || w.countInLog(end) > 0 || w.countInLog("waits until it can be compared") > 0 {
			w.t.Errorf("the log is wrong:\n%.3000s", &w.log)
		}
		w.restore(func(*broker) {}) // a backup has the phase
		repair()
		w.expectOffsets("g", offsets{0: 100})
		w.expectEnd()
		w.expectLog(end)
		deleted := do[group.GroupDeleted](w, group.Delete{Group: "g"})
		if deleted.ErrorCode != 0 {
			w.t.Errorf("a deletion gets the code %d", deleted.ErrorCode)
		}
	})
	inWorld(t, "a group loses its restored members", func(w *world) {
		m := w.joinClassic("")
		w.commit("g", m.MemberID, m.Generation, offsets{0: 1000})
		repair := w.damage(g)
		w.restore(func(*broker) {})
		<-time.After(time.Minute)
		repair()
		code := w.commit("g", m.MemberID, m.Generation, offsets{0: 1})
		if code == 0 {
			w.t.Error("a restored member has committed")
		}
	})
	inWorld(t, "a transactional id is compared when it can be read", func(w *world) {
		w.initProducer()
		repair := w.damage(x)
		w.restore(func(b *broker) {
			b.txns["x"] = kmsg.DescribeTransactionsResponseTransactionState{ProducerID: 900, State: "Empty"}
		})
		<-time.After(time.Minute)
		w.expectLog("a restored " + x.Kind.String() + " is in quarantine")
		repair()
		w.expectOwner(x, ownership.Broker)
		w.expectEnd()
	})
}
