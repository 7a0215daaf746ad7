package historystore_test

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/memlog"
)

// These flags make TestSimulation as large as a real cluster.
var (
	simulatedTime   = flag.Duration("simulate", time.Hour, "how long the groups of TestSimulation commit")
	simulatedGroups = flag.Int("groups", 10, "groups in TestSimulation")
	isEveryMinute   = flag.Bool("every-minute", false, "in TestSimulation, also commit each minute where thinning drops most samples")
)

// TestSimulation lets groups of ten partitions commit until the real time is reached. Each group has about one rewind
// a day. The test prints the sizes, and then reads the offsets after a restart.
func TestSimulation(t *testing.T) {
	end := time.Now()
	w := &world{folder: t.TempDir(), options: options(coordinator.HistoryConfig{})}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(end.Add(-*simulatedTime)))
		w.T = t
		w.open()
		defer w.close()
		time.Sleep(time.Second) // so that commits and rounds do not coincide
		random, offsets := rand.New(rand.NewPCG(1, 2)), make([][10]int64, *simulatedGroups)
		id := func(i int) string { return fmt.Sprintf("simulated-%07d", i) }
		var peak int64
		for round := 0; time.Now().Before(end); round++ {
			interval := time.Minute
			switch left := time.Until(end); {
			case *isEveryMinute:
			case left > 4*day:
				interval = 30 * time.Minute
			case left > 12*time.Hour:
				interval = 10 * time.Minute
			}
			var replies sync.WaitGroup
			for i := range offsets {
				direction := int64(1)
				if round > 0 && random.Int64N(int64(day)) < int64(interval) {
					direction = -1
				}
				for p := range offsets[i] { // 100 to 300 records a second
					offsets[i][p] = max(offsets[i][p]+direction*int64(interval.Seconds()*(100+200*random.Float64())), 0)
				}
				replies.Add(1)
				w.Group(commitOf(id(i), offsets[i][:]...), func(_ group.Response, err error) {
					replies.Done()
					if err != nil {
						t.Error(err)
					}
				})
			}
			replies.Wait()
			time.Sleep(interval)
			peak = max(peak, folderSize(w.folder, ""))
		}
		age()
		samples := w.read(id(0), only(history.Progress))
		first, last := samples[0], samples[len(samples)-1]
		if first.At.After(end.Add(-*simulatedTime+2*time.Hour)) || last.Changes[9].After.Offset != offsets[0][9] {
			t.Errorf("the samples are from %s to %+v", first.At, last)
		}
		fmt.Printf("simulation: folder %d, peak %d, history %d, samples %d\n", folderSize(w.folder, ""), peak, w.HistoryStats().Bytes, len(samples))

		w.close()
		w.open()
		for i := range offsets {
			fetch := group.Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{Group: id(i), MemberEpoch: -1}}
			if got := ask[*kmsg.OffsetFetchResponseGroup](w, fetch).Topics; len(got) != 1 || got[0].Partitions[0].Offset != offsets[i][0] {
				t.Errorf("after a restart, %s has %+v, want the offsets %v", id(i), got, offsets[i])
			}
		}
	})
}

// folderSize returns the size of the files with a suffix. It ignores files that are deleted meanwhile.
func folderSize(folder string, suffix string) (size int64) {
	_ = filepath.WalkDir(folder, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, suffix) {
			return nil //nolint:nilerr // see above
		}
		if info, err := entry.Info(); err == nil && !info.IsDir() {
			size += info.Size()
		}
		return nil
	})
	return size
}

func TestDiskSpaceComesBack(t *testing.T) {
	w := &world{folder: t.TempDir(), options: options(coordinator.HistoryConfig{Retention: 4 * time.Hour})}
	synctest.Test(t, func(t *testing.T) {
		w.T = t
		w.open()
		defer w.close()
		random, offsets := rand.New(rand.NewPCG(1, 2)), make([]int64, 1000)
		for range 120 {
			for _, id := range []string{"a", "b"} {
				for p := range offsets {
					offsets[p] += random.Int64N(1 << 50)
				}
				w.commit(id, offsets...)
			}
			time.Sleep(time.Minute)
		}
		w.close()
		w.open()
		before := folderSize(w.folder, ".sst")
		time.Sleep(5 * time.Hour)
		if after := folderSize(w.folder, ".sst"); after > before/8 {
			t.Errorf("the tables had %d bytes, and have %d after the history has expired", before, after)
		}
		err := w.log.Latest(0, func(_ storage.Offset, r storage.Record) error {
			if history.IsKey(r.Key) && r.Value != nil {
				return fmt.Errorf("%q remains", r.Key)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// TestFailedRewrite fails the step that packs a group's events, with and without its records in the log.
func TestFailedRewrite(t *testing.T) {
	for _, isWritten := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			log := memlog.New(coordinator.Index)
			defer log.Close()
			w := &world{T: t, options: options(coordinator.HistoryConfig{})}
			w.options.Backend = log
			var err error
			if w.Node, err = coordinator.Open(w.options); err != nil {
				t.Fatal(err)
			}
			defer w.Close()
			time.Sleep(50 * time.Second)
			for i := range int64(40) {
				w.reset("g", i-1, i)
			}
			age() // the first walk finds the events too young
			w.ConfigureHistory(coordinator.HistoryConfig{MaxBytes: 1 << 20})
			log.FailNext(errors.New("disk error"), isWritten)
			size := w.HistoryStats().Bytes
			for range 3 {
				time.Sleep(time.Minute)
				if events := w.read("g", only(history.Reset)); len(events) != 40 {
					t.Fatalf("written %v: %d events", isWritten, len(events))
				}
			}
			if packed := w.HistoryStats().Bytes; packed > size/4 {
				t.Errorf("written %v: %d bytes have become %d", isWritten, size, packed)
			}
		})
	}
}
