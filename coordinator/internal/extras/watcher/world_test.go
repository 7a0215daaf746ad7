package watcher_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"
	"go.uber.org/goleak"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/diskspace/diskspacetest"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const shards = 2

// world is a node with the real storage, in front of a broker. Time is fake.
type world struct {
	fatalf  func(format string, args ...any)
	began   time.Time
	broker  *broker
	disk    *diskspacetest.Disk
	catalog *atomic.Pointer[group.Catalog]

	*coordinator.Node // nil while it does not run
	fs                *vfs.MemFS
	log               *pebblelog.Backend
	options           coordinator.Options
}

func newCatalog(id [16]byte) *group.Catalog {
	return group.NewCatalog(1, []group.Topic{{Name: topic, ID: id, Partitions: 2}})
}

func newWorld(fatalf func(string, ...any), b *broker) *world {
	catalog := new(atomic.Pointer[group.Catalog])
	catalog.Store(newCatalog(topicID))
	disk := diskspacetest.New(context.Background(), 1<<30)
	return &world{fatalf: fatalf, began: time.Now(), broker: b, disk: disk, catalog: catalog, fs: vfs.NewCrashableMem(), options: coordinator.Options{
		Shards: shards, TxnShards: 1, Log: zerolog.Nop(), History: coordinator.HistoryConfig{Enabled: true}, Watch: true, Space: disk.Disk,
		Group:   group.Config{MetadataMaxChars: 4096, Retention: 365 * 24 * time.Hour, RetentionCheckInterval: 24 * time.Hour},
		Cluster: func() (cluster.Sender, func()) { return b, func() {} }, Catalog: catalog.Load,
	}}
}

func (w *world) check(err error) {
	if err != nil {
		w.fatalf("%v", err)
	}
}

func (w *world) start() (err error) {
	w.log, err = pebblelog.Open("data", coordinator.Index, pebblelog.Options{
		IndexVersion: coordinator.IndexVersion, IsDisposable: coordinator.IsDisposable, FS: w.fs, MemTableBytes: 1 << 20, CacheBytes: 1 << 20,
	})
	w.check(err)
	w.options.Backend = w.log
	if w.Node, err = coordinator.Open(w.options); err != nil {
		w.check(w.log.Close())
	}
	return err
}

func (w *world) stop() {
	if w.Node != nil {
		w.Close()
		w.Node = nil
		w.check(w.log.Close())
	}
}

// kill loses what was not synced, and the last round.
func (w *world) kill() {
	survivors := w.fs.CrashClone(vfs.CrashCloneCfg{})
	w.stop()
	w.fs = survivors
}

func (w *world) sync() error {
	ctx, cancel := context.WithTimeout(context.Background(), 25*time.Second)
	defer cancel()
	return w.Watcher().SyncAll(ctx)
}

func (w *world) do(req group.Request) {
	_, err := wait.Reply(context.Background(), func(reply func(group.Response, error)) { w.StoredGroup(req, reply) })
	w.check(err)
}

func (w *world) events(id string, q history.Query) []history.Event {
	events, err := w.GroupHistory(context.Background(), id, q)
	w.check(err)
	return events
}

// judged returns the events that users see, without samples, and the current offsets.
func (w *world) judged(id string) ([]history.Event, map[restore.Partition]int64) {
	events := w.events(id, history.Query{Kinds: append([]history.Kind{history.Rebalanced}, restore.Evidence...), WithCurrent: true})
	events, now := events[:len(events)-1], events[len(events)-1]
	current := map[restore.Partition]int64{}
	for _, c := range now.Changes {
		current[restore.Partition{Topic: c.Topic, Number: c.Partition}] = c.After.Offset
	}
	return restore.Judge(events, now, func([]string) map[restore.Partition]history.Position { return nil }), current
}

// offsets returns the offsets of all watched groups.
func (w *world) offsets() (all map[string]map[int32]int64, problem error) {
	all = map[string]map[int32]int64{}
	for shard := range shards {
		err := w.Watcher().Scan(shard, func(g lag.Scanned) {
			all[g.ID] = map[int32]int64{}
			for _, o := range g.Offsets {
				all[g.ID][o.Partition] = o.Offset
			}
		})
		if err != nil {
			problem = err
		}
	}
	return all, problem
}

var kindNames = map[history.Kind]string{
	history.Progress: "progress", history.Reset: "reset", history.Rewind: "rewind", history.OffsetsDeleted: "offsets-deleted",
	history.OffsetsExpired: "offsets-expired", history.GroupDeleted: "group-deleted", history.GroupExpired: "group-expired", history.Taken: "taken",
	history.GivenBack: "given-back", history.Rebalanced: "rebalanced", history.Committed: "committed", history.Jump: "jump",
	history.SingleCommit: "single-commit", history.Gap: "gap",
}

func (w *world) format(events []history.Event) string {
	var out strings.Builder
	for _, e := range events {
		fmt.Fprintf(&out, "%v %s", e.At.Sub(w.began), kindNames[e.Kind])
		for _, c := range e.Changes {
			if e.Kind == history.Progress {
				fmt.Fprintf(&out, " %d=%d", c.Partition, c.After.Offset)
			} else {
				fmt.Fprintf(&out, " %d=%d>%d", c.Partition, c.Before.Offset, c.After.Offset)
			}
		}
		if r := e.Rebalance; r != nil {
			fmt.Fprintf(&out, " %d joined=%v left=%v", r.Generation, r.Joined, r.Left)
		}
		for _, part := range []struct {
			isSet bool
			text  string
		}{
			{!e.Since.IsZero(), fmt.Sprint("since ", e.Since.Sub(w.began))}, {e.Count > 1, fmt.Sprint(e.Count, " times")},
			{e.By != history.Actor{}, "by " + e.By.ClientID + e.By.User}, {e.Presumed.MemberID != "", "member " + e.Presumed.MemberID},
			{e.Detail != "", "(" + e.Detail + ")"}, {e.Source == history.BrokerPoll, "polled"},
			{e.Source == history.Coordinated && e.Kind != history.Progress, "in kcoord"},
		} {
			if part.isSet {
				out.WriteString(" " + part.text)
			}
		}
		out.WriteString("\n")
	}
	return out.String()
}

func formatTargets(r restore.Result) string {
	if r.Candidates != nil {
		return fmt.Sprintf("refused: %d candidates\n", len(r.Candidates))
	}
	text := "plan"
	for _, p := range slices.SortedFunc(maps.Keys(r.Targets), restore.Partition.Compare) {
		text += fmt.Sprintf(" %d=%d", p.Number, r.Targets[p].Offset)
	}
	return text + "\n"
}
