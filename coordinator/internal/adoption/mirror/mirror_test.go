package mirror

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

const (
	soon  = 2 * time.Second          // a change has been mirrored
	swept = firstSweep + time.Second // the sweep after a start has run
	later = 45 * time.Second         // a sweep and all retries have run
)

func TestChanges(t *testing.T) {
	run(t, "commits, resets and deletions", func(w *world) {
		for i := range int64(100) {
			w.commit("g", i, 2*i)
		}
		w.pass(soon)
		if !maps.Equal(w.copy["g"], w.kcoord["g"]) || w.commits != 1 || w.Status("g") != (Status{}) {
			w.t.Fatalf("%d commits wrote %v; status %+v", w.commits, w.copy["g"], w.Status("g"))
		}
		w.commit("g", 5, -1)
		w.pass(soon)
		w.expect("g", "", 5)
		w.delete("g")
		w.pass(soon)
		w.expectNotes(0)
		if len(w.copy) != 0 {
			w.t.Errorf("the broker still has %v", w.copy)
		}
	})
	run(t, "a deletion after that of the last offset", func(w *world) {
		w.commit("g", 1)
		w.pass(soon)
		w.commit("g", -1)
		w.pass(later)
		w.delete("g")
		w.pass(later)
		w.expectNotes(0)
		if len(w.copy) != 0 {
			w.t.Errorf("the broker still has %v, so it owns the name", w.copy)
		}
	})
	run(t, "the broker's expiry", func(w *world) {
		w.commit("g", 1, 2)
		w.pass(soon)
		w.put(w.copy, "g", -1)
		w.pass(later)
		w.expect("g", "", 1, 2)
		w.pass(retention / 3)
		if w.commits != 3 {
			w.t.Errorf("%d commits, want the first, a repair and one refresh", w.commits)
		}
	})
	run(t, "refused metadata", func(w *world) {
		w.do(func() { w.broker.Refusals[kmsg.OffsetCommit] = kerr.OffsetMetadataTooLarge.Code })
		w.commit("g", 1)
		w.pass(later)
		w.expect("g", "", 1)
		w.expectWarnings(0)
	})
	run(t, "a deleted topic", func(w *world) {
		w.do(func() { w.broker.Refusals[kmsg.OffsetCommit] = kerr.UnknownTopicOrPartition.Code })
		w.commit("g", 1)
		w.pass(later)
		if w.Stats() != (Stats{Enabled: true}) {
			w.t.Errorf("%+v", w.Stats())
		}
	})
	run(t, "a large group", func(w *world) {
		w.setTopic(firstID, 20_000)
		w.commit("g", make([]int64, 20_000)...)
		w.pass(soon)
		w.expect("g", "", make([]int64, 20_000)...)
	})
	run(t, "an old broker", func(w *world) {
		w.do(func() { w.broker.Release = clustertest.Kafka28 })
		w.put(w.copy, "b", 7)
		w.commit("a", 1)
		w.commit("b", 2)
		w.commit("c", 3)
		w.pass(soon)
		w.expect("a", "", 1)
		w.expect("b", BypassOffsets, 7)
		w.expect("c", "", 3)
	})
}

func TestRequestsOfARound(t *testing.T) {
	for groupType, want := range map[string]int{cluster.ClassicGroup: 3, cluster.ConsumerGroup: 4, cluster.StreamsGroup: 4} {
		run(t, groupType, func(w *world) {
			w.do(func() {
				w.broker.Groups["g"], w.isConsumer["g"] = clustertest.Group{Type: groupType}, groupType == cluster.ConsumerGroup
			})
			w.mirrored(1)
			w.pass(swept)
			w.do(func() { clear(w.requests) })
			w.mirrored(2)
			got := 0
			for _, n := range w.requests {
				got += n
			}
			if got != want {
				w.t.Errorf("the requests by API are %v, want %d in all", w.requests, want)
			}
		})
	}
}

func TestCrashAtEachStep(t *testing.T) {
	for step, hasCrashed := 0, true; hasCrashed; step++ {
		for _, comesBack := range []bool{false, true} {
			run(t, fmt.Sprint(step, comesBack), func(w *world) {
				w.do(func() { w.crashIn = step })
				for _, values := range [][]int64{{10, 20}, {5, -1}, {30, 40}} {
					w.commit("g", values...)
					w.pass(soon)
				}
				w.delete("g")
				w.pass(soon)
				hasCrashed = w.crashIn == 0 && !w.t.Failed()
				w.restart()
				if comesBack {
					w.put(w.kcoord, "g", 1) // a change that the queue has lost
					w.pass(swept)
					w.expect("g", "", 1)
					w.delete("g")
				}
				w.pass(2 * later)
				w.expect("g", "")
				w.expectNotes(0)
				if strings.Contains(w.output.String(), "stopped the mirror") {
					w.t.Errorf("a false alarm: %s", &w.output)
				}
			})
		}
		hasCrashed = hasCrashed && step < 100 // a filter of -run may skip the subtests
	}
}

func TestBypass(t *testing.T) {
	for name, foreign := range map[string]int64{"ahead": 99, "behind": 3, "at the previous offset": 10} {
		run(t, "offsets "+name, func(w *world) {
			w.commit("g", 10)
			w.pass(soon)
			w.commit("g", 20)
			w.pass(soon)
			w.put(w.copy, "g", foreign)
			w.commit("g", 200)
			w.pass(later)
			w.expect("g", BypassOffsets, foreign)
			w.expectWarnings(1)
			if !strings.Contains(w.output.String(), "kcoord groups resume-mirror g") {
				w.t.Errorf("the log names no action: %s", &w.output)
			}
			if s := w.Stats(); s.Bypassed != 1 || s.Age != 0 || s.Errors != 0 {
				w.t.Errorf("%+v", s)
			}
			w.restart()
			w.pass(swept)
			w.expect("g", BypassOffsets, foreign)
			if err := w.Resume(w.t.Context(), "g"); err != nil {
				w.t.Fatal(err)
			}
			w.expect("g", "", 200)
		})
	}
	for _, protocol := range []string{"classic", "consumer"} {
		run(t, protocol+" members", func(w *world) {
			w.commit("quiet", 1)
			w.pass(soon)
			w.join("quiet", protocol)
			w.join("busy", protocol)
			w.commit("busy", 2)
			w.pass(soon)
			w.expect("busy", BypassMembers)
			w.pass(later)
			w.expect("quiet", BypassMembers, 1)
			if err := w.Resume(w.t.Context(), "busy"); !errors.Is(err, ErrBypassed) {
				w.t.Errorf("Resume: %v", err)
			}
			w.leave("quiet", "busy")
			w.pass(later)
			w.expect("quiet", "", 1)
			w.expect("busy", "", 2)
			w.expectWarnings(2)
		})
	}
	run(t, "streams members", func(w *world) {
		w.mirrored(1)
		w.join("g", cluster.StreamsGroup)
		w.commit("g", 2)
		w.pass(soon)
		w.expect("g", BypassMembers, 1)
		w.expectError(w.Flush(w.t.Context(), "g"), "has members at the broker")
		w.leave("g")
		w.expectError(w.Flush(w.t.Context(), "g"), "")
		w.expect("g", "", 2)
	})
	run(t, "a restore, and an import", func(w *world) {
		w.commit("g", 10)
		w.pass(soon)
		backup := maps.Clone(w.notes)
		w.commit("g", 20)
		w.pass(soon)
		w.stop()
		w.notes = backup
		w.put(w.kcoord, "g", 10)
		w.restart()
		w.pass(swept)
		w.expect("g", BypassOffsets, 20)
		w.commit("g", 20)
		w.pass(soon)
		w.commit("g", 21)
		w.pass(soon)
		w.expect("g", "", 21)
	})
	run(t, "a deleted group is left to the other client", func(w *world) {
		w.commit("g", 10)
		w.pass(soon)
		w.put(w.copy, "g", 11)
		w.delete("g")
		w.pass(soon)
		w.expect("g", "", 11)
		w.expectNotes(0)
	})
}

func TestNoFalseAlarms(t *testing.T) {
	run(t, "the source of an import", func(w *world) {
		w.do(func() { w.isOld["stale"], w.isOld["ahead"] = true, true })
		w.put(w.copy, "stale", 5, 6)
		w.put(w.kcoord, "stale", 50)
		w.put(w.copy, "ahead", 51)
		w.put(w.kcoord, "ahead", 50)
		w.pass(swept)
		w.expect("stale", "", 50, 6)
		w.expect("ahead", BypassOffsets, 51)
		w.delete("stale")
		w.pass(soon)
		w.expect("stale", "")
	})
	run(t, "a write that arrives late", func(w *world) {
		w.do(func() { w.lose = kmsg.OffsetCommit })
		w.commit("g", 10)
		w.pass(1500 * time.Millisecond)
		w.commit("g", 20)
		w.pass(soon)
		w.expect("g", "", 20)
		w.do(func() { w.handle(w.late) })
		w.pass(later)
		w.expect("g", "", 20)
		w.expectWarnings(0)
	})
	take := func(w *world) {
		w.put(w.copy, "g", 10)
		w.do(func() { w.notes["g"] = Taken(w.copy["g"].Sorted(), time.Now()) })
		w.commit("g", 10)
	}
	run(t, "late requests after a take", func(w *world) {
		take(w)
		w.put(w.copy, "g", 15)
		w.pass(soon)
		w.expect("g", "", 15)
		w.join("g", cluster.ClassicGroup)
		w.commit("g", 20)
		w.pass(later)
		w.leave("g")
		w.pass(later)
		w.expect("g", "", 20)
		w.expectWarnings(0)
	})
	run(t, "but a reset after a take", func(w *world) {
		take(w)
		w.put(w.copy, "g", 0)
		w.pass(soon)
		w.expect("g", BypassOffsets, 0)
	})
}

func TestFailingBrokers(t *testing.T) {
	for key, code := range map[kmsg.Key]int16{kmsg.FindCoordinator: kerr.CoordinatorNotAvailable.Code, kmsg.OffsetCommit: kerr.GroupAuthorizationFailed.Code} {
		run(t, key.Name(), func(w *world) {
			w.do(func() { w.broker.Refusals[key] = code })
			for i := range 20 {
				w.commit(fmt.Sprint("g", i), 1)
			}
			w.pass(10 * time.Minute)
			if s := w.Stats(); s.Age < 10*time.Minute || s.Backlog != 20 || s.Errors == 0 || s.Errors > 20*70 {
				w.t.Errorf("%+v", s)
			}
			w.expectWarnings(1)
			w.expectNotes(0)
			w.do(func() { clear(w.broker.Refusals) })
			w.pass(later)
			w.expect("g7", "", 1)
		})
	}
	run(t, "one broker hangs", func(w *world) {
		w.do(func() { w.hangs = true })
		for i := range 300 {
			w.commit(fmt.Sprint("1-", i), 1)
			w.commit(fmt.Sprint("2-", i), 1)
		}
		w.pass(requestTimeout + 3*soon)
		w.expect("1-299", "", 1)
		w.do(func() { w.hangs = false })
		w.pass(later)
		w.expect("2-299", "", 1)
	})
	for name, stop := range map[string]func(*world){
		"denied": func(w *world) {
			w.do(func() { w.broker.Refusals[kmsg.DeleteGroups] = kerr.GroupAuthorizationFailed.Code })
		},
		"off": func(w *world) { w.Configure(Config{}) },
	} {
		run(t, "the note of a deleted group expires if "+name, func(w *world) {
			w.commit("g", 1)
			w.pass(soon)
			stop(w)
			w.delete("g")
			w.pass(retention)
			w.expectNotes(1)
			w.pass(retention / 2)
			w.expectNotes(0)
		})
	}
}

func TestRateIsFair(t *testing.T) {
	run(t, "busy groups", func(w *world) {
		w.Configure(Config{Enabled: true, Interval: time.Second, Rate: 20})
		for second := range int64(30) {
			for i := range 100 {
				w.commit(fmt.Sprint("g", i), second)
			}
			w.pass(time.Second)
		}
		if s := w.Stats(); w.commits > 31*20 || s.Age > 8*time.Second {
			w.t.Errorf("%d commits; %+v", w.commits, s)
		}
	})
}

func TestFlush(t *testing.T) {
	run(t, "off and held", func(w *world) {
		w.Configure(Config{})
		w.do(func() { w.held["g"] = true })
		w.commit("g", 1)
		if err := w.Check(w.t.Context(), "g"); err != nil {
			w.t.Fatal(err)
		}
		w.Configure(defaults)
		w.pass(later)
		w.expect("g", "")
		w.Configure(Config{})
		if err := w.Flush(w.t.Context(), "g"); err != nil {
			w.t.Fatal(err)
		}
		w.expect("g", "", 1)
		w.put(w.copy, "g", 2)
		if err := w.Flush(w.t.Context(), "g"); !errors.Is(err, ErrBypassed) {
			w.t.Errorf("Flush of a bypassed group: %v", err)
		}
		w.do(func() { clear(w.held) })
		resumed := w.Resume(w.t.Context(), "g")
		w.expect("g", "", 2)
		if err := errors.Join(resumed, w.Flush(w.t.Context(), "g")); err != nil {
			w.t.Fatal(err)
		}
		w.expect("g", "", 1)
	})
}

func TestDamagedNote(t *testing.T) {
	whole := Taken([]cluster.Offset{{Topic: "a", Offset: 1}, {Topic: "b", Partition: 1, Offset: 2}}, time.Now())
	for size := range len(whole) + 1 {
		// The last four fields have one byte each, and are optional. Only the two about a bypass belong together.
		isComplete := size >= len(whole)-4 && size != len(whole)-2
		if got := decodeNote(whole[:size]).covers(cluster.Offset{Topic: "b", Partition: 1, Offset: 2}); got != isComplete {
			t.Errorf("%d of %d bytes: covers = %t", size, len(whole), got)
		}
	}
}
