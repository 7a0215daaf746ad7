package timeline

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/internal/model/entity"
)

const second, day = 1000, 86_400_000

var orders = Partition{Topic: "orders"}

// fakeLog is the partition orders. It answers like a broker.
type fakeLog struct {
	times    []int64        // by offset
	markers  map[int64]bool // and other offsets at which no record waits
	mayRead  bool
	bytes    atomic.Int64 // that were read
	start    int64
	id       [16]byte
	epoch    int32
	isDown   bool
	requests atomic.Int64
}

func (f *fakeLog) log() Log { return Log{f.start, int64(len(f.times)), f.id, f.epoch} }

func (f *fakeLog) Search(_ context.Context, asked map[Partition]int64) map[Partition]Record {
	f.requests.Add(1)
	if f.isDown {
		return nil
	}
	i := slices.IndexFunc(f.times[f.start:], func(t int64) bool { return t >= asked[orders] })
	if i < 0 {
		return map[Partition]Record{orders: {-1, -1}}
	}
	return map[Partition]Record{orders: {f.start + int64(i), f.times[f.start+int64(i)]}}
}

// recordSize lets the first read return 16 offsets.
const recordSize = minReadSize / 16

func (f *fakeLog) Read(_ context.Context, asked map[Partition]Span) map[Partition]Chunk {
	f.requests.Add(1)
	if f.isDown {
		return nil
	}
	span, end := asked[orders], f.log().End
	c := Chunk{Next: min(span.Offset+int64(span.MaxBytes/recordSize), end), Stable: end}
	if !f.mayRead {
		return map[Partition]Chunk{orders: {IsDenied: true}}
	}
	for offset := span.Offset; offset < c.Next; offset++ {
		c.Size += recordSize
		if !f.markers[offset] {
			c.Records = append(c.Records, Record{offset, f.times[offset]})
		}
	}
	f.bytes.Add(int64(c.Size))
	return map[Partition]Chunk{orders: c}
}

func (f *fakeLog) find(finder *Finder, at int64, offsets ...int64) *Line {
	return finder.Find(context.Background(), []Query{{Partition: orders, Log: f.log(), Ages: []Moment{{at, f.log().End, offsets}}}})[0]
}

// TestPrecision checks ages and ends while a log with bursts, pauses and unordered timestamps grows and loses records.
func TestPrecision(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now, f := time.Now().UnixMilli(), &fakeLog{}
		finder := &Finder{Brokers: f, Precision: rapid.SampledFrom([]float64{0.005, 0.05, 0.2}).Draw(t, "precision")}
		at := now - rapid.Int64Range(0, 400*day).Draw(t, "age")
		jitter := rapid.SampledFrom([]int64{0, 0, 5 * second}).Draw(t, "jitter")
		for range 4 {
			for range rapid.IntRange(1, 100).Draw(t, "records") {
				at = min(at+rapid.Int64Range(0, rapid.SampledFrom([]int64{1, second, day}).Draw(t, "pause")).Draw(t, "gap"), now)
				f.times = append(f.times, at-rapid.Int64Range(0, jitter).Draw(t, "late"))
			}
			end := f.log().End
			if jitter == 0 {
				f.start = rapid.Int64Range(f.start, max(f.start, end/2)).Draw(t, "start")
			}
			offsets := rapid.SliceOfN(rapid.Int64Range(0, end), 1, 40).Draw(t, "offsets")
			slices.Sort(offsets)
			ends := rapid.SliceOfN(rapid.Int64Range(f.times[0]-second, now), 0, 20).Draw(t, "ends")
			queries := []Query{{orders, f.log(), []Moment{{now, end, offsets}}, ends}}
			line := finder.Find(context.Background(), queries)[0]
			for _, offset := range offsets {
				var want int64
				if offset < end {
					want = now - slices.Max(f.times[f.start:max(offset, f.start)+1])
				}
				got, isKnown := line.Age(offset, now)
				if !isKnown || float64(max(got-want, want-got)) > finder.Precision*float64(want+youth) {
					t.Fatalf("offset %d has the age %d (known: %t), not %d", offset, got, isKnown, want)
				}
			}
			before := f.requests.Load()
			finder.Find(context.Background(), queries)
			if f.requests.Load() != before {
				t.Fatalf("the same query took %d more requests", f.requests.Load()-before)
			}
			for _, at := range ends {
				want := f.Search(context.Background(), map[Partition]int64{orders: at})[orders].Offset
				if want < 0 {
					want = end
				}
				if got, isKnown := line.EndAt(at); !isKnown || got != want {
					t.Fatalf("the end at %d is %d (known: %t), not %d", at, got, isKnown, want)
				}
			}
		}
	})
}

// TestReads checks that the age is that of the first record that waits, whatever precedes it.
func TestReads(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now, f := time.Now().UnixMilli(), &fakeLog{markers: map[int64]bool{}, mayRead: true}
		finder := &Finder{Brokers: f, Precision: 0.05}
		for range 4 {
			for range rapid.IntRange(1, 5).Draw(t, "runs") {
				isSkipped, at := rapid.Bool().Draw(t, "skipped"), now-rapid.Int64Range(0, day).Draw(t, "age")
				for range rapid.IntRange(1, 60).Draw(t, "records") {
					f.markers[f.log().End], f.times = isSkipped, append(f.times, at)
				}
			}
			end := f.log().End
			f.start = rapid.Int64Range(f.start, max(f.start, end/2)).Draw(t, "start")
			offsets := rapid.SliceOfN(rapid.Int64Range(0, end), 1, 10).Draw(t, "offsets")
			slices.Sort(offsets)
			finder.budget = budget{}
			line := f.find(finder, now, offsets...)
			for _, offset := range offsets {
				var want int64
				first := max(offset, f.start)
				for f.markers[first] {
					first++
				}
				if first < end {
					want = now - f.times[first]
				}
				if w := line.Waiting(offset, now); w.Age != want || (w.First < end) != (first < end) {
					t.Fatalf("offset %d has %+v, but the age %d", offset, w, want)
				}
				if got, isKnown := line.Age(offset, now); !isKnown || got != want || line.MayWait(offset, end) != (first < end) {
					t.Fatalf("offset %d has the age %d (known: %t), not %d", offset, got, isKnown, want)
				}
			}
			before := f.requests.Load()
			f.find(finder, now, offsets...)
			if f.requests.Load() != before {
				t.Fatalf("the same query took %d more requests", f.requests.Load()-before)
			}
		}
	})
}

// TestReadsAreBounded checks that 100,000 moving groups neither exceed the budget nor keep a stalled one from its read.
func TestReadsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const groups, apart = 100_000, 20
		began := time.Now().UnixMilli()
		f := &fakeLog{times: slices.Repeat([]int64{began - day}, (groups+1)*apart), mayRead: true}
		stalled := f.log().End - 1
		f.markers = map[int64]bool{stalled: true}
		finder, line := &Finder{Brokers: f, Precision: 0.05}, (*Line)(nil)
		for round := range int64(apart) {
			var offsets []int64
			for i := range int64(groups) {
				offsets = append(offsets, i*apart+round)
			}
			finder.budget = budget{readBurst / 2, time.Now().UnixMilli()} // other partitions have used the rest
			line = f.find(finder, time.Now().UnixMilli(), append(offsets, stalled)...)
			if _, isKnown := line.Age(offsets[0], began); !isKnown || len(line.readings) > maxReadings {
				t.Fatalf("the age is known: %t; %d readings", isKnown, len(line.readings))
			}
			time.Sleep(time.Second)
		}
		if line.MayWait(stalled, f.log().End) || f.bytes.Load() != recordSize || f.requests.Load() > 20 {
			t.Errorf("the marker waits: %t; %d bytes in %d requests", line.MayWait(stalled, f.log().End), f.bytes.Load(), f.requests.Load())
		}
	})
}

// slowLogs has one record in each partition, and takes 40 ms to search for it.
type slowLogs struct {
	at       int64
	searched atomic.Int64
}

func (*slowLogs) Read(context.Context, map[Partition]Span) map[Partition]Chunk { return nil }

func (s *slowLogs) Search(ctx context.Context, asked map[Partition]int64) map[Partition]Record {
	s.searched.Add(int64(len(asked)))
	select {
	case <-time.After(time.Duration(len(asked)) * 40 * time.Millisecond):
	case <-ctx.Done():
		return nil
	}
	found := map[Partition]Record{}
	for p := range asked {
		found[p] = Record{0, s.at}
	}
	return found
}

func TestSlowSearchesContinue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 3000 // one request for all would time out
		logs := &slowLogs{at: time.Now().UnixMilli()}
		finder, known := &Finder{Brokers: logs, Precision: 0.05}, 0
		for scrape := 0; scrape < 20 && known < partitions; scrape++ {
			time.Sleep(15 * time.Second)
			now, queries := time.Now().UnixMilli(), []Query(nil)
			for p := range int32(partitions) {
				queries = append(queries, Query{Partition: entity.PartitionOf("t", p), Log: Log{End: 1}, Ages: []Moment{{now, 1, []int64{0}}}})
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			known = 0
			for _, line := range finder.Find(ctx, queries) {
				if _, isKnown := line.Age(0, now); isKnown {
					known++
				}
			}
			cancel()
		}
		if known < partitions || logs.searched.Load() > partitions {
			t.Errorf("%d ages are known after %d searches", known, logs.searched.Load())
		}
	})
}

func TestSizeOfRounds(t *testing.T) {
	for name, tc := range map[string]struct {
		before, searched, want int
		took                   time.Duration
	}{
		"slow":                {100, 100, 50, 2 * slowRound},
		"fast":                {firstPartitions, firstPartitions, 2 * firstPartitions, 0},
		"fast reads":          {firstPartitions, 0, firstPartitions, 0},
		"reads after a pause": {minPartitions, 0, 2 * minPartitions, 0},
	} {
		f, times := &Finder{partitions: tc.before}, map[Partition]int64{}
		for p := range int32(tc.searched) {
			times[entity.PartitionOf("t", p)] = 0
		}
		f.learn(&round{searches: slices.Repeat([]*search{{}}, tc.before), times: []map[Partition]int64{times}, took: tc.took})
		if f.partitions != tc.want {
			t.Errorf("%s: the next round has %d partitions, not %d", name, f.partitions, tc.want)
		}
	}
}

func TestOddLogs(t *testing.T) {
	const unknown = -1
	now := time.Now().UnixMilli()
	for name, tc := range map[string]struct {
		log          *fakeLog
		offset, want int64
	}{
		"read: behind a future record":    {&fakeLog{times: []int64{now + day, now - day}, mayRead: true}, 1, day},
		"read: at a future record":        {&fakeLog{times: append(slices.Repeat([]int64{now + day}, 20), now-day), mayRead: true}, 0, day},
		"read: only future records":       {&fakeLog{times: slices.Repeat([]int64{now + day}, 1000), mayRead: true}, 0, unknown},
		"read: no timestamps":             {&fakeLog{times: []int64{-1, 0}, mayRead: true}, 0, unknown},
		"read: a clock is slightly ahead": {&fakeLog{times: []int64{now + 5*second}, mayRead: true}, 0, 0},
		"below the start":                 {&fakeLog{times: []int64{now - 2*day, now - day}, start: 1}, 0, day},
		"all records are deleted":         {&fakeLog{times: []int64{now - day}, start: 1}, 0, 0},
		"no timestamps":                   {&fakeLog{times: []int64{-1, 0}}, 0, unknown},
		"timestamps begin later":          {&fakeLog{times: []int64{-1, now - day}}, 0, day},
		"a clock is slightly ahead":       {&fakeLog{times: []int64{now + 5*second}}, 0, 0},
		"before a future record":          {&fakeLog{times: []int64{now - day, now + day, now}}, 0, day},
		"behind a future record":          {&fakeLog{times: []int64{now - day, now + day, now}}, 2, unknown},
		"the broker is down":              {&fakeLog{times: []int64{now}, isDown: true}, 0, unknown},
	} {
		got, isKnown := tc.log.find(&Finder{Brokers: tc.log, Precision: 0.01}, now, tc.offset).Age(tc.offset, now)
		if !isKnown {
			got = unknown
		}
		if got != tc.want || tc.log.requests.Load() > 16 {
			t.Errorf("%s: the age is %d, not %d, after %d requests", name, got, tc.want, tc.log.requests.Load())
		}
	}
}

func TestReplacedLog(t *testing.T) {
	now := time.Now().UnixMilli()
	for name, next := range map[string]*fakeLog{"another id": {times: []int64{now - second, now}, id: [16]byte{1}}, "shorter": {times: []int64{now - second}}} {
		f := &fakeLog{times: []int64{now - day, now}}
		finder := &Finder{Brokers: f, Precision: 0.01}
		f.find(finder, now, 0)
		finder.Brokers = next
		if got, _ := next.find(finder, now, 0).Age(0, now); got != second {
			t.Errorf("%s: the age is %d", name, got)
		}
	}
}

// TestReadsGrow checks that one search passes an aborted transaction that is too long for small reads.
func TestReadsGrow(t *testing.T) {
	now := time.Now().UnixMilli()
	f := &fakeLog{times: slices.Repeat([]int64{now - day}, 2000), markers: map[int64]bool{}, mayRead: true}
	for offset := range f.log().End {
		f.markers[offset] = true
	}
	if f.find(&Finder{Brokers: f, Precision: 0.01}, now, 0).MayWait(0, f.log().End) {
		t.Errorf("records wait after %d requests", f.requests.Load())
	}
}

// TestTruncatedLog checks that records wait where an earlier leader had markers.
func TestTruncatedLog(t *testing.T) {
	now := time.Now().UnixMilli()
	f := &fakeLog{times: []int64{now - day, now - day}, markers: map[int64]bool{1: true}, mayRead: true}
	finder := &Finder{Brokers: f, Precision: 0.01}
	f.find(finder, now, 1)
	f.times[1], f.markers, f.epoch = now-second, nil, 1
	if got, _ := f.find(finder, now, 1).Age(1, now); got != second {
		t.Errorf("the age is %d", got)
	}
}

// TestReadsAreRepeated follows a group that does not move while its account gets a right, and compaction removes its record.
func TestReadsAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now().UnixMilli()
		f := &fakeLog{times: []int64{began - 3*day, began - 2*day, began - day}, markers: map[int64]bool{0: true}}
		finder := &Finder{Brokers: f, Precision: 0.01}
		expect := func(after time.Duration, want int64, isDenied bool) {
			t.Helper()
			time.Sleep(after)
			line := f.find(finder, began, 0)
			if got, _ := line.Age(0, began); got != want || line.IsDenied() != isDenied {
				t.Errorf("the age is %d, not %d; denied: %t", got, want, line.IsDenied())
			}
		}
		expect(0, 3*day, true)
		f.mayRead = true
		expect(time.Second, 3*day, true)
		expect(time.Minute, 2*day, false)
		f.markers[1] = true
		expect(time.Minute, 2*day, false)
		expect(5*time.Minute, day, false)
	})
}

// TestLostOffsets deletes a log in steps. A group stands before two markers, two records and another marker.
func TestLostOffsets(t *testing.T) {
	now := time.Now().UnixMilli()
	f := &fakeLog{times: slices.Repeat([]int64{now}, 6), markers: map[int64]bool{1: true, 2: true, 5: true}, mayRead: true}
	finder := &Finder{Brokers: f, Precision: 0.01}
	for start, want := range []int64{0, 0, 0, 0, 1, 2, 2} {
		f.start, f.epoch = int64(start), int32(start/2)
		if got, hasRecord := f.find(finder, now, 1).Lost(1); got != want || hasRecord != (want > 0) {
			t.Errorf("from the start %d on, %d offsets are lost, not %d; with a record: %t", start, got, want, hasRecord)
		}
	}

	// The reads pass records without a usable timestamp, but these are no markers.
	f = &fakeLog{times: []int64{now + day, now + day}, mayRead: true}
	finder = &Finder{Brokers: f, Precision: 0.01}
	f.find(finder, now, 0)
	f.start = 2
	if line := f.find(finder, now, 0); line.MayWait(0, 2) || line.Waiting(0, now) != (Waiting{First: 2, HasAge: true}) {
		t.Error("deleted records wait")
	} else if got, _ := line.Lost(0); got != 2 {
		t.Errorf("%d records from the future are lost", got)
	}
}

// TestCost checks that neither requests nor memory grow with the number of groups or with time.
func TestCost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeLog{}
		finder := &Finder{Brokers: f, Precision: 0.05}
		var offsets []int64
		for i := range int64(20_000) {
			f.times, offsets = append(f.times, time.Now().UnixMilli()-(20_000-i)*second), append(offsets, i)
		}
		f.find(finder, time.Now().UnixMilli(), offsets...)
		if f.requests.Load() > 400 {
			t.Errorf("%d requests", f.requests.Load())
		}
		for range 100 {
			time.Sleep(15 * time.Second)
			f.times = append(f.times, time.Now().UnixMilli()-second)
			f.find(finder, time.Now().UnixMilli(), f.log().End-1)
		}
		if n := len(finder.lines[orders].knots); n > maxSpare {
			t.Errorf("%d knots", n)
		}
		time.Sleep(time.Hour)
		finder.Find(t.Context(), nil)
		if len(finder.lines) > 0 {
			t.Error("an unused line is kept")
		}
	})
}
