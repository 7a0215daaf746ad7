package historystore_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/history"
)

const year = 365 * day

// machineWithClock returns a function that runs a node on the same disk each time, with a clock that is wrong by some time.
// Each run ends with a crash.
func machineWithClock(t *testing.T, history, offsets time.Duration) func(ahead time.Duration, test func(w *world)) {
	o := options(coordinator.HistoryConfig{Retention: history})
	o.Group.Retention, o.Group.RetentionCheckInterval = offsets, time.Minute
	fs, date := vfs.NewCrashableMem(), time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC)
	return func(ahead time.Duration, test func(w *world)) {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(date.Add(ahead)))
			w := &world{T: t, fs: fs, options: o}
			w.open()
			defer w.close()
			test(w)
			fs, date = fs.CrashClone(vfs.CrashCloneCfg{}), time.Now().Add(-ahead)
		})
	}
}

// record adds a reset, a sample and a sample of a log.
func (w *world) record(offset int64) {
	w.reset("g", offset-1, offset)
	sample := history.LogSample{At: time.Now().UnixMilli(), Starts: []int64{0}, Ends: []int64{offset}}
	if err := w.AddLogSamples(w.Context(), map[string][]history.LogSample{"orders": {sample}}); err != nil {
		w.Fatal(err)
	}
	age()
}

func (w *world) wantRecorded(count int) {
	w.Helper()
	resets, samples := w.read("g", only(history.Reset)), w.read("g", only(history.Progress))
	logs, err := w.LogSamples(w.Context(), "orders")
	if err != nil || len(resets) != count || len(samples) != count || len(logs) != count {
		w.Errorf("%d resets, %d samples and %d samples of logs, want %d: %v", len(resets), len(samples), len(logs), count, err)
	}
}

func TestWrongDateErasesNothing(t *testing.T) {
	for name, errors := range map[string][]time.Duration{
		"an hour ahead":  {0, 0, time.Hour, 0},
		"an hour behind": {0, 0, -time.Hour, 0},
		"several starts": {0, 0, 30 * year, 30 * year, -30 * year, 30 * day, 0},
		"first ahead":    {year, 0, 0},
		"first behind":   {-year, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			start := machineWithClock(t, 30*time.Minute, 100*year)
			for i, ahead := range errors {
				start(ahead, func(w *world) {
					w.record(int64(i))
					w.wantRecorded(i + 1)
				})
			}
			start(0, func(w *world) {
				time.Sleep(2 * time.Hour)
				if bytes, _ := w.stored(); bytes != 0 {
					w.Errorf("%d bytes have not expired", bytes)
				}
			})
		})
	}
}

func TestWrongDateExpiresNoOffsets(t *testing.T) {
	for _, ahead := range []time.Duration{year, -year} {
		start := machineWithClock(t, day, time.Hour)
		start(0, func(w *world) { w.commit("before", 1) })
		start(ahead, func(w *world) {
			w.commit("during", 1)
			age()
		})
		start(0, func(w *world) {
			age()
			if !w.HasGroup("before") || !w.HasGroup("during") {
				w.Errorf("a group has expired after an error of %s", ahead)
			}
			time.Sleep(time.Hour)
			if w.HasGroup("before") {
				w.Errorf("the group does not expire after an error of %s", ahead)
			}
		})
	}
}

func TestExpiryWithAWrongDateKeepsItsEvent(t *testing.T) {
	for _, ahead := range []time.Duration{year, -year} {
		start := machineWithClock(t, day, time.Minute)
		start(ahead, func(w *world) {
			w.commit("g", 7)
			time.Sleep(3 * time.Minute)
		})
		start(0, func(w *world) {
			age()
			if all := w.read("g", only(history.GroupExpired)); len(all) != 1 || all[0].Changes[0].Before.Offset != 7 {
				w.Errorf("the expiries are %+v", all)
			}
		})
	}
}

func TestShortStopsCountTowardsRetention(t *testing.T) {
	start := machineWithClock(t, time.Hour, time.Hour)
	start(0, func(w *world) { w.record(0) })
	for stops := range time.Duration(4) {
		start((stops+1)*15*time.Minute, func(w *world) {
			age()
			want := stops < 3
			if hasReset := len(w.read("g", only(history.Reset))) > 0; hasReset != want || w.HasGroup("g") != want {
				w.Errorf("after %d stops, the reset exists: %t, and the group: %t", stops+1, hasReset, w.HasGroup("g"))
			}
		})
	}
}
