package mirror

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

// mirrored commits offsets to the group g, and waits until the broker has them.
func (w *world) mirrored(values ...int64) {
	w.t.Helper()
	w.commit("g", values...)
	w.pass(soon)
	w.expect("g", "", values...)
}

func TestNeverAhead(t *testing.T) {
	isG := func(group string) bool { return group == "g" }
	run(t, "a commit lacks a marker", func(w *world) {
		w.mirrored(1)
		w.do(func() { w.committing = []Commit{{TransactionalID: "payments", Decided: time.Now(), Concerns: isG}} })
		w.commit("g", 42)
		w.commit("other", 7)
		w.pass(later)
		w.expect("g", "", 1)
		w.expect("other", "", 7)
		w.expectError(w.Flush(w.t.Context(), "g"), `"payments" still lacks markers`)
		w.do(func() { w.committing = nil })
		w.pass(later)
		w.expect("g", "", 42)
	})
	run(t, "an earlier commit lacks the marker of a missing partition", func(w *world) {
		w.mirrored(1)
		unmarked := Commit{TransactionalID: "payments", Decided: time.Now(), Concerns: isG, Missing: []string{"paid-0"}}
		other := Commit{TransactionalID: "payments", Decided: time.Now().Add(time.Millisecond), Concerns: func(string) bool { return false }}
		w.do(func() { w.committing = []Commit{unmarked, other} })
		w.commit("g", 42)
		w.pass(later)
		w.expect("g", "", 1)
		w.expectError(w.Flush(w.t.Context(), "g"), `"payments" lacks its marker in paid-0`)
	})
	run(t, "each commit has its markers when the next one lacks them", func(w *world) {
		for i := range int64(100) {
			w.do(func() { w.committing = []Commit{{TransactionalID: "payments", Decided: time.Now(), Concerns: isG}} })
			w.commit("g", i)
			w.pass(300 * time.Millisecond)
		}
		if s := w.Stats(); s.Age > 3*time.Second || s.Errors > 0 {
			w.t.Errorf("%+v", s)
		}
	})
	run(t, "a reset by another tool does not wait for the interval", func(w *world) {
		w.mirrored(1000)
		w.Configure(Config{Enabled: true, Interval: time.Minute, Rate: 250})
		w.commit("g", 1001)
		w.put(w.kcoord, "g", 0)
		w.Changed("g", true)
		w.pass(2 * poll)
		w.expect("g", "", 0)
	})
	run(t, "a command waits", func(w *world) {
		w.mirrored(1000)
		w.commit("g", 0)
		w.expectError(w.Await(w.t.Context(), "g"), "")
		w.expect("g", "", 0)
		w.do(func() { w.broker.Refusals[kmsg.DeleteGroups] = kerr.GroupAuthorizationFailed.Code })
		w.delete("g")
		w.expectError(w.Await(w.t.Context(), "g"), "GROUP_AUTHORIZATION_FAILED")
	})
	for _, isCommand := range []bool{false, true} {
		run(t, fmt.Sprint("a reset to the copied offset is written, command=", isCommand), func(w *world) {
			w.mirrored(500)
			w.Configure(Config{Enabled: true, Interval: time.Minute, Rate: 250})
			w.commit("g", 1000)
			w.commit("g", 500)
			if isCommand {
				w.expectError(w.Await(w.t.Context(), "g"), "")
			} else {
				w.Changed("g", true)
				w.pass(2 * poll)
			}
			if w.commits != 2 {
				w.t.Errorf("the broker has got %d commits, so a restore would ignore the reset", w.commits)
			}
		})
	}
	run(t, "a reset to the copied offset is written after a failure", func(w *world) {
		w.mirrored(500)
		w.do(func() { w.committing = []Commit{{TransactionalID: "payments", Decided: time.Now(), Concerns: isG}} })
		w.commit("g", 1000)
		w.commit("g", 500)
		w.Changed("g", true)
		w.pass(later)
		w.do(func() { w.committing = nil })
		w.pass(later)
		w.expectCommits(2)
	})
	run(t, "a reset to the copied offset is written if the group waits for a retry", func(w *world) {
		w.mirrored(500)
		w.expectError(w.Check(w.t.Context(), "g"), "")
		w.Changed("g", true)
		w.pass(later)
		w.expectCommits(2)
	})
	run(t, "a reset to the copied offset is written after a restart, and only once", func(w *world) {
		w.mirrored(500)
		w.commit("g", 1000)
		w.commit("g", 500)
		for range 2 {
			w.restart()
			w.pass(later)
			w.expectCommits(2)
		}
	})
	run(t, "a reset to the copied offset is written when the mirror is on again", func(w *world) {
		w.mirrored(500)
		w.Configure(Config{Rate: 250})
		w.commit("g", 500)
		w.Changed("g", true)
		w.Configure(defaults)
		w.pass(later)
		w.expectCommits(2)
	})
	run(t, "other retries repeat no commit", func(w *world) {
		w.mirrored(500, 5)
		w.expectError(w.Check(w.t.Context(), "g"), "")
		w.pass(later)
		w.expectCommits(1)
		w.do(func() { w.broker.Refusals[kmsg.OffsetDelete] = kerr.GroupAuthorizationFailed.Code })
		w.put(w.kcoord, "g", 500, -1)
		w.Changed("g", true)
		w.pass(later)
		w.expectCommits(2)
	})
	run(t, "a late write could undo a reset", func(w *world) {
		w.mirrored(500)
		w.do(func() { w.lose = kmsg.OffsetCommit })
		w.commit("g", 1000)
		w.pass(1500 * time.Millisecond)
		w.commit("g", 100)
		w.expectError(w.Await(w.t.Context(), "g"), "may arrive within")
		w.pass(soon)
		w.do(func() { w.handle(w.late) })
		w.pass(maxBackoff)
		w.expect("g", "", 100)
	})
	for _, isOn := range []bool{false, true} {
		run(t, fmt.Sprint("an import is deleted at once, mirror=", isOn), func(w *world) {
			w.Configure(Config{Enabled: isOn, Interval: time.Minute, Rate: 250})
			w.do(func() { w.isOld["g"] = true })
			w.put(w.copy, "g", 1000, 5)
			w.commit("g", 1000)
			w.expectError(w.Await(w.t.Context(), "g"), "")
			w.delete("g")
			w.expectError(w.Await(w.t.Context(), "g"), "")
			if isOn {
				w.expect("g", "")
			} else {
				w.expectNotes(1) // keeps the name with kcoord
			}
		})
	}
}

func TestForms(t *testing.T) {
	run(t, "the copy follows the protocol", func(w *world) {
		w.do(func() { w.isConsumer["g"], w.isConsumer["idle"] = true, true })
		w.commit("idle")
		w.mirrored(7)
		w.expectForm("g", consumer)
		w.expectForm("idle", consumer)
		w.do(func() { clear(w.isConsumer) })
		w.mirrored(7)
		w.expectForm("g", simple)
		w.delete("idle")
		w.pass(soon)
		w.expectForm("idle", missing)
	})
	for _, release := range []clustertest.Release{clustertest.Kafka4, clustertest.Kafka37, clustertest.Kafka28} {
		isOld := release != clustertest.Kafka4
		run(t, fmt.Sprint("the copy of a taken group does not expire, release=", release), func(w *world) {
			w.do(func() { w.broker.Groups["g"], w.broker.Release = groupOf[classic], release })
			w.mirrored(7)
			w.pass(later)
			if w.commits != 1 || isOld != (w.ownRetentions == 1) {
				w.t.Errorf("%d of %d commits have requested a retention time", w.ownRetentions, w.commits)
			}
			w.expectForm("g", map[bool]form{false: simple, true: classic}[isOld])
		})
	}
	run(t, "the broker's retention time is shorter", func(w *world) {
		w.do(func() { w.broker.Settings["offsets.retention.minutes"] = "10" })
		w.mirrored(7)
		w.pass(9 * time.Minute)
		if w.commits < 2 {
			w.t.Error("the copy has expired")
		}
	})
	for step := range 20 {
		run(t, fmt.Sprint("a crash leaves no member behind, step ", step), func(w *world) {
			w.do(func() { w.broker.Groups["g"], w.crashIn = groupOf[classic], step })
			w.commit("g", 7)
			w.pass(soon)
			w.restart()
			w.pass(swept)
			w.expect("g", "", 7)
			w.expectForm("g", simple)
		})
	}
}

func TestFlushIsFinal(t *testing.T) {
	run(t, "a deleted group stays with the client that has bypassed kcoord", func(w *world) {
		w.mirrored(500)
		w.Configure(Config{})
		w.delete("g")
		w.put(w.copy, "g", 900)
		w.expectError(w.Check(w.t.Context(), "g"), "")
		w.expectError(w.Flush(w.t.Context(), "g"), "")
		w.expect("g", "", 900)
	})
	run(t, "a late deletion could hit that client's offsets", func(w *world) {
		w.mirrored(500)
		w.do(func() { w.lose = kmsg.DeleteGroups })
		w.delete("g")
		w.pass(2 * poll)
		w.put(w.copy, "g", 900)
		w.expectError(w.Check(w.t.Context(), "g"), "may arrive within")
		w.do(func() { w.held["g"] = true })
		w.expectError(w.Flush(w.t.Context(), "g"), "may arrive within")
		w.pass(lateWrites)
		w.expectError(w.Flush(w.t.Context(), "g"), "")
		w.expect("g", "", 900)
	})
	for key, change := range map[kmsg.Key][]int64{kmsg.OffsetCommit: {1000}, kmsg.OffsetDelete: {500, -1}, kmsg.DeleteGroups: nil} {
		run(t, "after "+key.Name()+" without a response", func(w *world) {
			w.mirrored(500, 5)
			w.do(func() { w.lose = key })
			w.commit("g", change...)
			if change == nil {
				w.delete("g")
			}
			w.pass(1500 * time.Millisecond)
			w.commit("g", 100, 6)
			w.restart()
			w.pass(lateWrites / 2)
			w.expectError(w.Check(w.t.Context(), "g"), "may arrive within")
			w.expectError(w.Flush(w.t.Context(), "g"), "may arrive within")
			w.do(func() { w.handle(w.late) })
			w.pass(lateWrites / 2)
			w.expectError(w.Flush(w.t.Context(), "g"), "")
			w.expect("g", "", 100, 6)
		})
		run(t, "after "+key.Name()+" without a connection", func(w *world) {
			w.mirrored(500, 5)
			w.do(func() { w.unsent = key })
			w.commit("g", change...)
			if change == nil {
				w.delete("g")
			}
			w.pass(1500 * time.Millisecond)
			if w.unsent == key {
				w.t.Fatal("the mirror has not tried the request")
			}
			w.commit("g", 100, 6)
			w.expectError(w.Flush(w.t.Context(), "g"), "")
			w.expect("g", "", 100, 6)
		})
	}
	for _, release := range []clustertest.Release{clustertest.Kafka4, clustertest.Kafka37, clustertest.Kafka28} {
		isOld := release != clustertest.Kafka4
		run(t, fmt.Sprint("a topic was created again, release=", release), func(w *world) {
			w.do(func() { w.broker.Release = release })
			w.setTopic([16]byte{2}, 2)
			w.put(w.kcoord, "g", 1000)
			w.expectError(w.Check(w.t.Context(), "g"), "was created again")
			w.expectError(w.Flush(w.t.Context(), "g"), `topic "t"`)
			if !isOld {
				w.expect("g", "")
			}
			w.put(w.kcoord, "g", -1)
			w.expectError(w.Flush(w.t.Context(), "g"), "")
			w.expect("g", "")
		})
	}
	run(t, "the broker has an offset that kcoord lacks", func(w *world) {
		w.do(func() { w.isOld["g"] = true })
		w.put(w.copy, "g", 1, 900)
		w.commit("g", 100)
		w.pass(soon)
		w.do(func() { w.broker.Refusals[kmsg.OffsetDelete] = kerr.GroupAuthorizationFailed.Code })
		w.expectError(w.Check(w.t.Context(), "g"), "lacks the right Delete")
		w.do(func() { clear(w.broker.Refusals) })
		w.expectError(w.Flush(w.t.Context(), "g"), "")
		w.expect("g", "", 100)
	})
	for want, code := range map[string]*kerr.Error{"does not know the topic": kerr.UnknownTopicOrPartition, "offset.metadata.max.bytes": kerr.OffsetMetadataTooLarge} {
		run(t, code.Message, func(w *world) {
			w.do(func() { w.broker.Refusals[kmsg.OffsetCommit] = code.Code })
			w.commit("g", 1000)
			w.expectError(w.Flush(w.t.Context(), "g"), want)
		})
	}
	run(t, "the plan finds a missing right", func(w *world) {
		w.do(func() { w.broker.Refusals[kmsg.Metadata] = kerr.TopicAuthorizationFailed.Code })
		w.commit("g", 1000)
		w.expectError(w.Check(w.t.Context(), "g"), `lacks the right Read on the topic "t"`)
	})
}

func TestPlanChecksMetadata(t *testing.T) {
	const raise, grant = "raise its offset.metadata.max.bytes to ", "grant kcoord's account DescribeConfigs"
	long := strings.Repeat("m", defaultMetadataLimit+1)
	for name, c := range map[string]struct {
		metadata, limit     string
		isCopied, isDropped bool
		isDenied            bool
		want                string
	}{
		"fits":                     {metadata: "äöü", limit: "3"},
		"too long":                 {metadata: "a😀b", limit: "3", want: raise + "4"},
		"a raised limit":           {metadata: long, limit: "5000"},
		"denied limit":             {metadata: "m", isDenied: true},
		"denied limit, long":       {metadata: long, limit: "5000", isDenied: true, want: grant},
		"hidden limit":             {metadata: long[1:]},
		"hidden limit, long":       {metadata: long, want: grant},
		"hidden limit, but copied": {metadata: long, isCopied: true},
		"hidden limit, dropped":    {metadata: "m", isCopied: true, isDropped: true, want: grant},
	} {
		run(t, name, func(w *world) {
			w.do(func() {
				w.kcoord["g"] = clustertest.OffsetsOf(cluster.Offset{Topic: "t"}, cluster.Offset{Topic: "t", Partition: 1, Metadata: c.metadata})
				w.broker.Settings[metadataLimit] = c.limit
				if c.isDenied {
					w.broker.Refusals[kmsg.DescribeConfigs] = kerr.ClusterAuthorizationFailed.Code
				}
				if c.isDropped {
					w.broker.Refusals[kmsg.OffsetCommit] = kerr.OffsetMetadataTooLarge.Code
				}
			})
			w.Configure(Config{Enabled: c.isCopied, Interval: time.Second, Rate: 250})
			w.Changed("g", false)
			w.pass(soon)
			w.expectError(w.Check(w.t.Context(), "g"), c.want)
			w.do(func() { w.broker.Settings[metadataLimit], w.broker.Refusals[kmsg.DescribeConfigs] = "5000", 0 })
			w.expectError(w.Check(w.t.Context(), "g"), "")
		})
	}
}

func TestPlanNeedsTheLimitOfMetadata(t *testing.T) {
	run(t, "a failure is no refusal", func(w *world) {
		w.mirrored(1)
		w.do(func() { w.broker.Refusals[kmsg.DescribeConfigs] = kerr.RequestTimedOut.Code })
		w.expectError(w.Check(w.t.Context(), "g"), "DescribeConfigs at the broker")
	})
}

func TestNoteHasTheBypass(t *testing.T) {
	expect := func(w *world, want bool) {
		w.t.Helper()
		w.do(func() {
			if got := WasBypassed(w.notes["g"]); got != want || want && len(SinceBypass(w.notes["g"], w.copy["g"].Sorted())) > 0 {
				w.t.Errorf("the note is %+v, want a bypass: %t", decodeNote(w.notes["g"]), want)
			}
		})
	}
	for _, isOn := range []bool{true, false} {
		run(t, fmt.Sprint("until the operator has chosen, mirror=", isOn), func(w *world) {
			w.mirrored(10)
			for _, foreign := range []int64{500, 600} {
				w.put(w.copy, "g", foreign)
				w.commit("g", 20)
				w.pass(later)
				expect(w, true)
			}
			w.Configure(Config{Enabled: isOn, Interval: time.Second, Rate: 250})
			w.put(w.kcoord, "g", 600)
			w.expectError(w.Await(w.t.Context(), "g"), "")
			expect(w, false)
		})
	}
	run(t, "a deletion after its end, with the mirror off", func(w *world) {
		w.mirrored(10)
		w.put(w.copy, "g", 500)
		w.commit("g", 20)
		w.pass(later)
		w.Configure(Config{Interval: time.Second, Rate: 250})
		w.put(w.copy, "g", 10)
		w.delete("g")
		w.expectError(w.Await(w.t.Context(), "g"), "")
		w.expectNotes(1) // keeps the name with kcoord
	})
	run(t, "until an imported group has passed its source", func(w *world) {
		w.do(func() { w.isOld["g"] = true })
		w.put(w.copy, "g", 500)
		w.commit("g", 20)
		w.pass(later)
		expect(w, true)
		w.commit("g", 700)
		w.pass(later)
		w.expect("g", "", 700)
		expect(w, false)
	})
}

func TestNoteHasTheTimeOfTheLatestWrite(t *testing.T) {
	run(t, "a commit", func(w *world) {
		w.mirrored(1)
		before := time.Now()
		w.mirrored(2)
		w.do(func() {
			if got := WrittenBefore(w.notes["g"]); !got.After(before) || got.After(time.Now()) {
				w.t.Errorf("got %v, want a time after %v", got, before)
			}
		})
	})
}

func TestAgeIncludesChangesThatTheQueueLacks(t *testing.T) {
	expectAge := func(w *world) {
		w.t.Helper()
		if age := w.Stats().Age; age == 0 || age > firstSweep {
			w.t.Errorf("the age is %v, although the broker lacks a recent commit", age)
		}
		w.pass(swept)
		w.expect("g", "", 7)
		if age := w.Stats().Age; age != 0 {
			w.t.Errorf("the age is %v after the sweep", age)
		}
	}
	run(t, "after a failover", func(w *world) {
		w.mirrored(3)
		w.commit("g", 7)
		w.restart()
		w.pass(firstSweep / 2)
		expectAge(w)
	})
	run(t, "after a sweep that has failed", func(w *world) {
		w.do(func() { w.broker.Refusals[kmsg.FindCoordinator] = kerr.CoordinatorNotAvailable.Code })
		w.commit("g", 7)
		w.restart()
		w.pass(later)
		if age := w.Stats().Age; age < later {
			w.t.Errorf("the age is only %v", age)
		}
	})
	run(t, "after the mirror was off", func(w *world) {
		w.mirrored(3)
		w.Configure(Config{})
		w.pass(later)
		w.commit("g", 7)
		w.Configure(defaults)
		expectAge(w)
	})
}

func TestDeletesGroupWhoseCommitsWereAllRefused(t *testing.T) {
	run(t, "the topic was recreated", func(w *world) {
		w.do(func() { w.isConsumer["g"] = true })
		w.setTopic([16]byte{2}, 2)
		w.commit("g", 7)
		w.pass(soon)
		w.expectForm("g", consumer)
		w.expectNotes(1)
		w.delete("g")
		w.pass(later)
		w.expectForm("g", missing)
		w.expectNotes(0)
	})
}

func TestOffsetOfDeletedTopicIsNoBypass(t *testing.T) {
	run(t, "the broker's coordinator still shows it", func(w *world) {
		w.mirrored(1)
		w.do(func() { delete(w.broker.Topics, "t") })
		w.commit("g", -1)
		w.pass(soon)
		w.delete("g")
		w.pass(later)
		w.expectForm("g", missing)
		w.expectNotes(0)
	})
}
