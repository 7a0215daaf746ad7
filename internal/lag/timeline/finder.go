package timeline

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	// MaxMarkers is the highest lag that is checked for transaction markers. Many consumers commit the offset after their
	// last record. If only markers follow, they keep a lag although they have read everything.
	MaxMarkers = 16
	// markerAge is the age from which that check is worth a request.
	markerAge = 3_000
	// maxPartitions is the number of partitions in a request. They are finished before the next ones begin, so that a
	// search that times out has results.
	maxPartitions = 2_000
	// maxRequests is the number of requests in flight.
	maxRequests = 16
	// maxRounds ends a search if a broker's answers contradict each other.
	maxRounds = 100
	// keepFor is how long the knowledge about a partition is kept without a query.
	keepFor = 10 * 60_000
)

// Partition names a partition.
type Partition struct {
	Topic  string
	Number int32
}

// Log has the first offset of a partition, and the offset after its last record.
type Log struct {
	Start, End int64
	TopicID    [16]byte // zero if the broker has no ids
}

// Record is the result of a search. Its offset is -1 if there is no such record.
type Record struct{ Offset, Timestamp int64 }

// Brokers reads logs. The results lack the partitions for which a request has failed.
type Brokers interface {
	// Search returns the first record at or after a time.
	Search(context.Context, map[Partition]int64) map[Partition]Record
	// SkipMarkers returns the first offset, at or after the given one, that is not known to be a transaction marker.
	SkipMarkers(context.Context, map[Partition]int64) map[Partition]int64
}

// Query contains the questions that the Line of a partition must answer.
type Query struct {
	Partition
	Log  Log
	Ages []Moment // for Line.Age
	Ends []int64  // times for Line.EndAt
}

// Moment asks for the ages that some offsets had at a time.
type Moment struct {
	At      int64
	End     int64   // of the partition at that time
	Offsets []int64 // sorted; they may repeat
}

// Finder answers queries, and keeps the brokers' answers for later ones. It is safe for concurrent use.
type Finder struct {
	Brokers Brokers
	// Precision is the largest error of an age, as a fraction of the age plus ten seconds.
	Precision float64

	mu    sync.Mutex
	lines map[Partition]*Line
	swept int64 // when unused lines were last dropped
}

// search is a query in progress.
type search struct {
	*Line
	Query
	hasFailed bool
}

// Find returns a Line for each query. If ctx ends or a broker fails, some Lines cannot answer all questions.
func (f *Finder) Find(ctx context.Context, queries []Query) []*Line {
	now := time.Now().UnixMilli()
	lines, searches := make([]*Line, len(queries)), make([]*search, len(queries))
	for i, q := range queries {
		lines[i] = &Line{log: q.Log, now: now, precision: f.Precision}
		lines[i].inherit(f.known(q.Partition))
		searches[i] = &search{Line: lines[i], Query: q}
	}

	// If the time is too short for all partitions, it is not always the same ones that miss out.
	rand.Shuffle(len(searches), func(i, j int) { searches[i], searches[j] = searches[j], searches[i] })
	for part := range slices.Chunk(searches, maxPartitions) {
		for round, open := 0, part; len(open) > 0 && round < maxRounds && ctx.Err() == nil; round++ {
			open = f.ask(ctx, open)
		}
		for _, s := range part {
			s.prune(s.Query)
		}
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lines == nil {
		f.lines = map[Partition]*Line{}
	}
	if now-f.swept > keepFor {
		f.swept = now
		maps.DeleteFunc(f.lines, func(_ Partition, l *Line) bool { return now-l.now > keepFor })
	}
	for _, s := range searches {
		f.lines[s.Partition] = s.Line
	}
	return lines
}

// known returns the latest Line of a partition, or nil. A stored Line never changes.
func (f *Finder) known(p Partition) *Line {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lines[p]
}

// ask sends one round of requests, and returns the searches that took part. A request can name a partition only once.
func (f *Finder) ask(ctx context.Context, searches []*search) (asked []*search) {
	var requests []map[Partition]int64
	markers := map[Partition]int64{}
	for _, s := range searches {
		if s.hasFailed {
			continue
		}
		times, marker := s.questions()
		for i, at := range times[:min(len(times), maxRequests)] {
			if i == len(requests) {
				requests = append(requests, map[Partition]int64{})
			}
			requests[i][s.Partition] = at
		}
		if len(times) == 0 && marker >= 0 { // last, because the ages are known even if it fails
			markers[s.Partition] = marker
		}
		if len(times) > 0 || marker >= 0 {
			asked = append(asked, s)
		}
	}
	var (
		found   = make([]map[Partition]Record, len(requests))
		skipped map[Partition]int64
		wg      sync.WaitGroup
	)
	for i, r := range requests {
		wg.Go(func() { found[i] = f.Brokers.Search(ctx, r) })
	}
	if len(markers) > 0 {
		skipped = f.Brokers.SkipMarkers(ctx, markers)
	}
	wg.Wait()
	for _, s := range asked {
		for i, request := range requests {
			at, isAsked := request[s.Partition]
			if !isAsked {
				break
			}
			if r, ok := found[i][s.Partition]; ok && (r.Offset < 0 || r.Timestamp >= at) {
				s.learn(at, r)
			} else {
				s.hasFailed = true
			}
		}
		if to, ok := skipped[s.Partition]; ok {
			if s.skips == nil {
				s.skips = map[int64]int64{}
			}
			s.skips[markers[s.Partition]] = to
		} else if _, isAsked := markers[s.Partition]; isAsked {
			s.hasFailed = true
		}
	}
	return asked
}

// questions returns the timestamps to search for, and an offset to check for markers or -1.
func (s *search) questions() (times []int64, marker int64) {
	for _, at := range s.Ends {
		if _, isKnown := s.firstAt(at); !isKnown {
			times = append(times, at)
		}
	}
	marker = -1
	for _, m := range s.Ages {
		for offsets := m.Offsets; len(offsets) > 0; {
			offset := s.next(offsets[0])
			if offset >= min(m.End, s.log.End) {
				break
			}
			before, after := s.around(offset)
			if at, ok := s.split(before.low, after.high, m.At); ok {
				times = append(times, at)
			} else if _, isChecked := s.skips[offset]; !isChecked && m.End-offset <= MaxMarkers && m.At-before.low >= markerAge {
				marker = offset
			}
			// The offsets between the same two knots need the same search.
			same, _ := slices.BinarySearch(offsets, max(min(after.offset, m.End-MaxMarkers), offsets[0]+1))
			offsets = offsets[same:]
		}
	}
	slices.Sort(times)
	return slices.Compact(times), marker
}
