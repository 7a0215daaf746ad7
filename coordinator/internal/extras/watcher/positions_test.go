package watcher_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
)

// withScript runs a test in a world of its own. The function play runs lines of a script, which semicolons separate.
func withScript(t *testing.T, test func(t *testing.T, s *script, play func(lines string))) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{world: newWorld(t.Fatalf, new(broker))}
		defer s.stop()
		test(t, s, func(lines string) {
			for line := range strings.SplitSeq(lines, ";") {
				s.run(strings.Fields(line))
			}
		})
	})
}

func TestOnlyErasedMetadataIsAnEvent(t *testing.T) {
	for _, start := range []string{"start", "broker denies; start"} {
		withScript(t, func(t *testing.T, s *script, play func(string)) {
			play(start)
			for _, metadata := range []string{"1", "2", "3", "", ""} {
				value := &groupmeta.OffsetCommitValue{LeaderEpoch: -1, Metadata: metadata, CommitTimestamp: time.Now().UnixMilli()}
				s.broker.append("g", storage.Txn{}, record(&groupmeta.OffsetCommitKey{Group: "g", Topic: topic}, value, 3))
				play("sleep 1s; sync")
			}
			resets := s.events("g", history.Query{Kinds: []history.Kind{history.Reset, history.Rewind}})
			if len(resets) != 1 || resets[0].Changes[0].Before.Metadata != "3" {
				t.Errorf("%s: %+v", start, resets)
			}
		})
	}
}

func TestOnlyOffsetsThatKcoordHasSeenGetTopicIDs(t *testing.T) {
	withScript(t, func(t *testing.T, s *script, play func(string)) {
		play("commit early 0=5; commit late 0=5; delete early; start; delete late; sync")
		for id, want := range map[string][16]byte{"early": {}, "late": topicID} {
			ends := s.events(id, history.Query{Kinds: []history.Kind{history.GroupDeleted}})
			if len(ends) != 1 || ends[0].Changes[0].Before.TopicID != want {
				t.Errorf("%s: %+v", id, ends)
			}
		}
	})
}

func TestLateTopicIDProvesNothing(t *testing.T) {
	withScript(t, func(t *testing.T, s *script, play func(string)) {
		play("commit other 0=1; start; broker down; commit g 0=300; delete g; broker up; sleep 2s; sync")
		ends := s.events("g", history.Query{Kinds: []history.Kind{history.GroupDeleted}})
		if len(ends) != 1 || ends[0].Changes[0].Before.TopicID != [16]byte{} {
			t.Errorf("%+v", ends)
		}
	})
}

func TestDeletionWithPendingOffsets(t *testing.T) {
	withScript(t, func(t *testing.T, s *script, play func(string)) {
		play("start; commit g 0=10; pending g 0=50; delete g; end g abort; sync")
		if ends := s.events("g", history.Query{Kinds: []history.Kind{history.GroupDeleted}}); len(ends) != 1 {
			t.Errorf("%+v", ends)
		}
	})
}

func TestScanVisitsOnlyVerifiedGroups(t *testing.T) {
	for _, start := range []string{"start", "broker denies; start"} {
		withScript(t, func(t *testing.T, s *script, play func(string)) {
			play("commit a 0=10; commit b 0=10; " + start)
			for _, want := range []int{2, 0} {
				play("sleep 1s")
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				visits := 0
				err := s.Watcher().ScanVerified(ctx, []string{"a", "b"}, func(lag.Scanned) { visits++ })
				cancel()
				if visits != want || (err == nil) != (want > 0) {
					t.Errorf("%s: %d groups, %v", start, visits, err)
				}
				play("broker down")
			}
		})
	}
}

func TestPauseIncludesTheRecordsBeforeItsStart(t *testing.T) {
	withScript(t, func(t *testing.T, s *script, play func(string)) {
		play("start; commit g 0=50; sync; stop")
		resetAt := time.Now()
		play("tool g 0=5; sleep 1m; start no-history; sleep 1s; stop; start")
		if all, err := s.HistoryPauses(); err != nil || len(all) != 1 || !all[0].Since.Equal(resetAt) {
			t.Errorf("%+v, %v", all, err)
		}
	})
}
