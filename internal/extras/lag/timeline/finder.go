package timeline

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/panics"
)

const (
	// A round of requests names between minPartitions and maxPartitions partitions. Their number follows the speed of the
	// brokers, so that a round takes between fastRound and slowRound.
	minPartitions, firstPartitions, maxPartitions = 4, 128, 2_000
	fastRound, slowRound, roundTimeout            = time.Second, 4 * time.Second, time.Minute
	// maxRequests limits the requests in one round that search for an offset by its timestamp.
	maxRequests = 16
	// readsFirst is the number of rounds in which the Finder tries to answer a query with Fetch requests alone, before it also
	// searches by time.
	readsFirst = 2
	// maxRounds limits the rounds of requests in one search. Without it, a search might never end if a broker's answers
	// contradict each other.
	maxRounds = 100
	// searchFor is the time limit of a search, in milliseconds. After it, the next query begins a new search for the offsets that
	// are current by then.
	searchFor = 60_000
	// keepFor is how long a Finder keeps the timestamps of a partition after the last query for it, in milliseconds.
	keepFor = 10 * 60_000
)

// Partition names a partition.
type Partition = entity.TopicPartition

// Log has the first offset of a partition, and the offset after its last record.
type Log struct {
	Start, End  int64
	TopicID     [16]byte // zero if the broker has no ids
	LeaderEpoch int32
}

// Record is the offset and timestamp of a record that Brokers.Search or Brokers.Read has found. Offset is -1 if a search has
// found no record.
type Record struct{ Offset, Timestamp int64 }

// Brokers reads logs. The results lack the partitions for which a request has failed.
type Brokers interface {
	// Search returns the first record at or after a time.
	Search(context.Context, map[Partition]int64) map[Partition]Record
	// Read returns the records that a read_committed consumer gets.
	Read(context.Context, map[Partition]Span) map[Partition]Chunk
}

// Query asks about the timestamps of one partition. The Finder returns a Line that can answer these questions.
type Query struct {
	Partition
	Log  Log
	Ages []Moment // the offsets and times with which the caller will call Line.Age
	Ends []int64  // the times with which the caller will call Line.EndAt
}

// Moment is a part of a query. It names a time, and the offsets of the records whose age at that time is wanted.
type Moment struct {
	At      int64
	End     int64   // the partition's end offset at the time At
	Offsets []int64 // sorted; they may repeat
}

// Finder answers queries, and keeps the brokers' answers for later ones. It is safe for concurrent use.
type Finder struct {
	Brokers Brokers
	// Precision limits the error in the estimated age of a record. The error is at most Precision * (age + 10 seconds).
	Precision float64

	mu         sync.Mutex                  // also guards the Lines of running searches
	lines      map[Partition]*Line         // the latest Line of each partition
	running    map[Partition]chan struct{} // closed when the partition's search has ended
	swept      int64                       // when unused lines were last dropped
	partitions int                         // the most partitions that a round of requests may name; 0: firstPartitions
	budget     budget
}

// search is a query in progress, with the Line that it fills. It takes part in each round of requests until it has nothing more
// to ask the brokers.
type search struct {
	*Line
	Query
	rounds, reads int   // the rounds and fetches so far; reads is set to maxReads to stop fetching early
	readSize      int32 // the bytes that the next read asks for
	stable        int64 // the last stable offset, as far as it is known; reads end there
	hasFailed     bool  // a search by time has failed
	hasEnded      bool  // its Line no longer changes
}

// Find returns a Line for each query. If ctx ends or a broker fails, some Lines are incomplete. The searches continue after ctx
// has ended, so the caller must not change the queries' slices. Only one search runs at a time for each partition.
func (f *Finder) Find(ctx context.Context, queries []Query) []*Line {
	now := time.Now().UnixMilli()
	searches := make([]*search, len(queries))
	for i, q := range queries {
		searches[i] = &search{Line: &Line{log: q.Log, now: now, precision: f.Precision}, Query: q, readSize: minReadSize, stable: q.Log.End}
	}
	for waiting := searches; ; {
		var running map[chan struct{}]bool
		waiting, running = f.start(waiting, now)
		for ended := range running {
			select {
			case <-ended:
			case <-ctx.Done():
			}
		}
		if len(waiting) == 0 || ctx.Err() != nil {
			break
		}
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	lines := make([]*Line, len(queries))
	for i, s := range searches {
		lines[i] = s.Line
		if !s.hasEnded {
			lines[i] = f.known(s.Partition, s.Log, now)
		}
	}
	return lines
}

// Known returns a Line with the answers of earlier queries. It sends no request.
func (f *Finder) Known(p Partition, log Log) *Line {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.known(p, log, time.Now().UnixMilli())
}

func (f *Finder) known(p Partition, log Log, now int64) *Line {
	l := &Line{log: log, now: now, precision: f.Precision}
	l.inherit(f.lines[p])
	return l
}

// start begins the given searches. A search whose partition already has a running search does not begin, and is returned in
// waiting.
//
// The result running has the channels to wait for: one for the searches that have begun, and those of the older searches that
// block the waiting ones. Each channel is closed when its searches have ended.
func (f *Finder) start(searches []*search, now int64) (waiting []*search, running map[chan struct{}]bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lines == nil {
		f.lines, f.running = map[Partition]*Line{}, map[Partition]chan struct{}{}
	}
	if now-f.swept > keepFor {
		f.swept = now
		maps.DeleteFunc(f.lines, func(_ Partition, l *Line) bool { return now-l.now > keepFor })
	}
	var begun []*search
	ended, running := make(chan struct{}), map[chan struct{}]bool{}
	for _, s := range searches {
		if other := f.running[s.Partition]; other != nil {
			waiting, running[other] = append(waiting, s), true
			continue
		}
		s.inherit(f.lines[s.Partition])
		s.chooseReadings(s.Ages)
		begun = append(begun, s)
	}
	if len(begun) == 0 {
		return waiting, running
	}
	for _, s := range begun {
		f.lines[s.Partition], f.running[s.Partition] = s.Line, ended
	}
	running[ended] = true
	go func() {
		_ = panics.Catch(func() { f.run(begun) }) // after a panic, the ages stay unknown
		f.mu.Lock()
		defer f.mu.Unlock()
		for _, s := range begun {
			s.hasEnded = true
			delete(f.running, s.Partition)
		}
		close(ended)
	}()
	return waiting, running
}

// run sends rounds of requests until the searches end or time out. It finishes some partitions before it begins others, so that a
// caller who stops waiting early still gets some results.
func (f *Finder) run(searches []*search) {
	// The time limit may end the loop before it has reached all partitions. Shuffle them, so that it does not skip the same
	// partitions every time.
	rand.Shuffle(len(searches), func(i, j int) { searches[i], searches[j] = searches[j], searches[i] })
	for open, until := slices.Clone(searches), time.Now().Add(searchFor*time.Millisecond); len(open) > 0 && time.Now().Before(until); {
		r, rest := f.plan(open)
		r.send(f.Brokers)
		f.learn(r)
		open = open[len(open)-len(rest)-len(r.searches):]
		copy(open, r.searches)
	}
}

// round contains the requests that are sent at the same time, and their results. A request can name a partition only once, so
// several searches by time in one partition need several requests.
type round struct {
	searches []*search             // the unfinished searches that take part in this round
	times    []map[Partition]int64 // the searches by time, one map for each request
	spans    map[Partition]Span    // the reads

	found  []map[Partition]Record // the answers to times
	chunks map[Partition]Chunk    // the answers to spans
	took   time.Duration
}

// plan builds the next round of requests from the first few open searches. It also returns the remaining searches, which must
// wait for a later round.
func (f *Finder) plan(open []*search) (r *round, rest []*search) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r, now := &round{spans: map[Partition]Span{}}, time.Now().UnixMilli()
	for ; len(open) > 0 && len(r.searches) < cmp.Or(f.partitions, firstPartitions); open = open[1:] {
		s := open[0]
		offset, isStalled := s.nextRead()
		isReading := offset >= 0 && f.budget.take(s.readSize, isStalled, now)
		if isReading {
			r.spans[s.Partition] = Span{offset, s.readSize}
		}
		var times []int64
		readsMaySuffice := isReading && s.reads < readsFirst
		if !s.hasFailed && s.rounds < maxRounds && !readsMaySuffice {
			times = s.questions()
		}
		for i, at := range times[:min(len(times), maxRequests)] {
			if i == len(r.times) {
				r.times = append(r.times, map[Partition]int64{})
			}
			r.times[i][s.Partition] = at
		}
		// A search whose read did not fit into the budget tries again in the next round, because this round's reads may use fewer
		// bytes than they have reserved.
		wantsRead := offset >= 0 && len(r.spans) > 0
		if wantsRead {
			s.reads++
		}
		s.rounds++
		if wantsRead || len(times) > 0 {
			r.searches = append(r.searches, s)
		} else {
			s.prune(s.Query)
		}
	}
	return r, open
}

func (r *round) send(brokers Brokers) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), roundTimeout)
	defer cancel()
	r.found = make([]map[Partition]Record, len(r.times))
	var wg sync.WaitGroup
	for i, times := range r.times {
		wg.Go(func() { _ = panics.Catch(func() { r.found[i] = brokers.Search(ctx, times) }) }) // missing partitions count as failed
	}
	if len(r.spans) > 0 {
		r.chunks = brokers.Read(ctx, r.spans)
	}
	wg.Wait()
	r.took = time.Since(began)
}

// learn adds the results of a round to the Lines.
func (f *Finder) learn(r *round) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if n := cmp.Or(f.partitions, firstPartitions); r.took > slowRound {
		f.partitions = max(len(r.searches)/2, minPartitions)
	} else if r.took < fastRound && len(r.searches) >= n {
		limit := max(n, firstPartitions) // unless most partitions needed a search by time, a fast round does not show that such searches are fast
		if len(r.times) > 0 && 2*len(r.times[0]) > n {
			limit = maxPartitions
		}
		f.partitions = min(2*n, limit)
	}
	now := time.Now().UnixMilli()
	for _, s := range r.searches {
		for i, times := range r.times {
			at, isAsked := times[s.Partition]
			if !isAsked {
				break
			}
			found, isAnswered := r.found[i][s.Partition]
			isPlausible := found.Offset < 0 || found.Timestamp >= at
			if isAnswered && isPlausible {
				s.learn(at, found)
			} else {
				s.hasFailed = true
			}
		}
		span, isAsked := r.spans[s.Partition]
		if chunk, ok := r.chunks[s.Partition]; ok && isAsked {
			f.budget.correct(span.MaxBytes, chunk.Size)
			s.learnChunk(span, chunk, now)
		} else if isAsked {
			s.reads = maxReads
		}
	}
}

// questions returns the timestamps to search for.
func (s *search) questions() (times []int64) {
	for _, at := range s.Ends {
		if _, isKnown := s.firstAt(at); !isKnown {
			times = append(times, at)
		}
	}
	for _, m := range s.Ages {
		for offsets := m.Offsets; len(offsets) > 0; {
			r, same := s.reading(offsets[0]), offsets[0]+1
			if offset := max(r.next, s.first); r.time == 0 && r.untimed == 0 && offset < min(m.End, s.log.End) {
				before, after := s.around(offset)
				if at, ok := s.split(before.low, after.high, m.At); ok {
					times = append(times, at)
				}
				if len(s.readings) > 0 { // skip the other offsets below after.offset, which need the same search by time, but do not skip an offset in s.readings
					same = max(same, min(after.offset, s.readings[0].offset))
				}
			}
			i, _ := slices.BinarySearch(offsets, same)
			offsets = offsets[i:]
		}
	}
	slices.Sort(times)
	return slices.Compact(times)
}
