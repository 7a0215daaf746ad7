package lag

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/panics"
)

// Source provides the offsets of one coordinator. The Cache reuses a result only if the caller passes a Source equal to the one
// that produced it. So a newly elected leader never sees the lag that was computed in an earlier term.
type Source interface {
	Shards() int
	// Scan visits each readable group of a shard. It may visit a group twice while the group moves between kcoord and the broker.
	// The second visit then replaces the first. Several shards may be scanned at once. If Scan returns an error, the groups that
	// it has already visited are still valid.
	Scan(shard int, visit func(Scanned)) error
	// Ranges returns the offset range of each partition, for those topics that exist. The returned ranges are valid even if there
	// is also an error. Several calls may run at once.
	Ranges(topics []string) (Ranges, error)
	// Lines answers queries about the timestamps of records, like timeline.Finder.
	Lines([]timeline.Query) []*timeline.Line
	// Reread reads the given groups again, and visits them one at a time. Each visited state is at least as new as the call. The
	// error says why some groups were not visited. The argument began is the start of the computation.
	//
	// The offsets from Scan may be stale, because Scan runs before Ranges. For a group that the broker coordinates, they are
	// older still, because they come from kcoord's copy of the broker's offsets. So a computation calls Reread before it reports
	// lost records or another severe finding.
	Reread(began time.Time, groups []Suspect, visit func(Scanned)) error
}

// Scanned is the state of one group, as Source.Scan and Source.Reread report it.
type Scanned struct {
	ID         string
	IsAtBroker bool
	Members    int
	State      string          // set only for a group that kcoord owns and that has members
	Offsets    []entity.Offset // adjacent for each topic; a negative offset counts as none; the visit function may sort the slice
	Readers    []entity.Member // the subscription and assignment of each member
	// Unjudged is the reason why the group's offsets are unknown. It is empty if they are known.
	Unjudged string

	// For a share group, Offsets holds the group's start offsets. A negative offset there means that the broker has returned an
	// error for the partition. ShareLags holds the lag that the broker has reported for each partition: see OfShare.
	IsShare   bool
	ShareLags map[timeline.Partition]int64

	// A zero time is unknown.
	Committed        time.Time // the time of the latest commit
	Rebalanced       time.Time // the time of the latest rebalance; for an empty group, when its last member left
	RebalancingSince time.Time // when the running rebalance began; zero if there is none
	RetainedSince    time.Time // for an empty group, when the retention period of its oldest offset began
}

// BrokerError is an error of Scan that concerns only the broker's groups.
type BrokerError struct{ error }

// NewBrokerError wraps err in a BrokerError. It returns nil if err is nil.
func NewBrokerError(err error) error {
	if err == nil {
		return nil
	}
	return BrokerError{err}
}

// Uncommitted is the offset of a partition in which the group has committed nothing.
const Uncommitted = -1

// Range has the first offset of a partition, and the offset after its last record.
type Range = timeline.Log

// Ranges contains ranges by topic and partition.
type Ranges = map[string]map[int32]Range

// computation builds a Snapshot. Until the partitions' offset ranges are known, the Snapshot's shards hold the committed offsets
// (see entry). These are then replaced by the lags.
type computation struct {
	*Snapshot

	mu        sync.Mutex       // guards indexes, audiences and the Snapshot while workers run
	indexes   map[string]int64 // each topic's index in Snapshot.topics, or ignoredTopic
	audiences []audience       // by the index of the topic

	rangeErrors [audienceCount]error // why some ranges are missing, by the audience of their topics

	logs   [][]*log // by the index of the topic, and the partition
	filled []int    // the number of logs with records, by the index of the topic
	stored []int64  // the number of records, by the index of the topic
	now    int64    // the time just after the end offsets were read, in milliseconds since 1970

	hasDeletions bool // some log starts above 0
}

// audience ranks groups by importance. Ignored groups rank lowest, then come the groups that the broker coordinates, and kcoord's
// own groups rank highest. Each topic gets the audience of the most important group that reads it. findRanges sends a separate
// request for the topics of each audience.
type audience int

const (
	ignoredGroups audience = iota // a Rule ignores them
	brokerGroups                  // the broker coordinates them
	ownGroups                     // kcoord coordinates them
	audienceCount
)

// ignoredTopic is used in place of a topic's index if the rules exclude that topic from the lag.
const ignoredTopic = -1

// log is a partition whose start and end offsets are known.
type log struct {
	Range
	arrivals arrivals
	behind   []int64        // the offsets of the groups that lag in this partition; only findLines uses them
	line     *timeline.Line // nil if no group lags in it, or if ages are turned off

	hasLateGroup atomic.Bool // for Snapshot.LateEnds
}

// log returns the log of a partition, or nil if its start and end offsets are unknown. The argument topic is an index of
// Snapshot.topics.
func (c *computation) log(topic, partition int64) *log {
	if logs := c.logs[topic]; partition < int64(len(logs)) {
		return logs[partition]
	}
	return nil
}

// Compute computes the lag once, without a Cache. The result has no trends.
func Compute(source Source, rules Rules, hasAges bool) *Snapshot {
	return compute(source, nil, rules, 1, false, hasAges)
}

// compute builds a snapshot. Each worker scans one shard at a time. The previous snapshot may be nil. After a panic, the result
// has no groups, and contains the panic as an error.
func compute(source Source, previous *Snapshot, rules Rules, workers int, keepPartitions, hasAges bool) *Snapshot {
	c := computation{Snapshot: &Snapshot{Began: time.Now(), shards: make([]shard, source.Shards()), HasPartitions: keepPartitions, HasAges: hasAges}, indexes: map[string]int64{}}
	c.rules, c.unjudged = rules, map[string]string{}
	if err := panics.Try(func() error { return c.run(source, previous, workers) }); err != nil {
		clear(c.shards) // the shards may still contain offsets instead of lags
		c.GroupsUnknown, c.EndsUnknown, c.UnreadShards = err, err, len(c.shards)
	}
	return c.Snapshot
}

// run takes the steps that the package comment lists. It fails only after a panic.
func (c *computation) run(source Source, previous *Snapshot, workers int) error {
	investigator, _ := source.(Investigator)
	if investigator != nil {
		investigator.Prepare()
	}
	spare := make([]shard, workers)
	if err := divide(len(c.shards), workers, func(worker, i int) { spare[worker] = c.scan(source, i, spare[worker]) }); err != nil {
		return err
	}
	byName, err := c.findRanges(source)
	if err != nil {
		return err
	}
	c.setLogs(byName)
	if c.HasPartitions {
		c.Ranges = byName
	}
	if previous == nil {
		previous = &Snapshot{shards: make([]shard, len(c.shards))}
	}
	c.outage = previous.outage.follow(c.Snapshot, timeOf(c.now))
	c.followArrivals(previous.arrivals)
	c.losses = c.confirmLosses(source, previous.losses)
	if err := c.findLines(source, workers); err != nil {
		return err
	}
	err = divide(len(c.shards), workers, func(_, i int) { c.subtract(&c.shards[i], previous.shards[i], previous.topics) })
	if err != nil {
		return err
	}
	c.LateEnds = c.lateEnds()
	if investigator != nil {
		c.evidence = investigator.Investigate(c.Snapshot, byName, previous.evidence)
		c.stalls = c.confirmStalls(source, previous.stalls)
	}
	return divide(len(c.shards), workers, func(_, i int) { c.diagnose(&c.shards[i]) })
}

func (c *computation) setLogs(byName Ranges) {
	c.now, c.logs, c.filled = time.Now().UnixMilli(), make([][]*log, len(c.topics)), make([]int, len(c.topics))
	c.stored = make([]int64, len(c.topics))
	for i, name := range c.topics {
		for partition, r := range byName[name] {
			if missing := int(partition) + 1 - len(c.logs[i]); missing > 0 {
				c.logs[i] = append(c.logs[i], make([]*log, missing)...)
			}
			c.logs[i][partition] = &log{Range: r}
			c.hasDeletions = c.hasDeletions || r.Start > 0
			if r.End > r.Start {
				c.filled[i]++
				c.stored[i] += r.End - r.Start
			}
		}
		c.work += len(byName[name])
	}
}

func (c *computation) lateEnds() map[timeline.Partition]int64 {
	ends := map[timeline.Partition]int64{}
	for topic, logs := range c.logs {
		for number, l := range logs {
			if l != nil && l.hasLateGroup.Load() {
				ends[timeline.Partition{Topic: c.topics[topic], Number: int32(number)}] = l.End
			}
		}
	}
	return ends
}

// findRanges fetches the start and end offsets of all topics. It makes a separate call for each class of groups (see audience),
// so that a failure for less important groups does not affect the others. It fails only after a panic.
func (c *computation) findRanges(source Source) (Ranges, error) {
	var (
		topics [audienceCount][]string
		found  [audienceCount]Ranges
	)
	for i, of := range c.audiences {
		topics[of] = append(topics[of], c.topics[i])
	}
	err := divide(len(topics), len(topics), func(_, i int) {
		if audience(i) == ownGroups || len(topics[i]) > 0 {
			found[i], c.rangeErrors[i] = source.Ranges(topics[i])
		}
	})
	c.EndsUnknown, c.BrokerEndsUnknown = c.rangeErrors[ownGroups], c.rangeErrors[brokerGroups]
	all := Ranges{}
	for _, some := range found {
		maps.Copy(all, some)
	}
	return all, err
}

// lacksEnds reports whether the request for a topic's ranges has failed. If so, a partition without a range may still exist.
func (c *computation) lacksEnds(topic int64) bool { return c.rangeErrors[c.audiences[topic]] != nil }

// divide calls the function do for each i from 0 to n-1, spread over the given number of goroutines. It fails if do panics.
func divide(n, workers int, do func(worker, i int)) error {
	var wg sync.WaitGroup
	errs := make([]error, workers)
	for worker := range workers {
		wg.Go(func() {
			for i := worker; i < n && errs[worker] == nil; i += workers {
				errs[worker] = panics.Catch(func() { do(worker, i) })
			}
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// findLines gets a timeline.Line for each partition in which a group lags. It asks for the timestamps at the offsets of those
// groups.
func (c *computation) findLines(source Source, workers int) error {
	if !c.HasAges {
		return nil
	}
	var entries []entry
	for _, s := range c.shards {
		for _, p := range s.groups {
			_, entries = c.readEntries(s.data[p.at:], entries)
			for _, e := range entries {
				if l := c.log(e.topic, e.partition); l != nil && e.offset >= 0 && e.offset < l.End {
					l.behind = append(l.behind, e.offset)
				}
			}
		}
	}
	var (
		queries []timeline.Query
		asked   []*log
	)
	for topic, logs := range c.logs {
		for partition, l := range logs {
			if l == nil || l.behind == nil {
				continue
			}
			asked, queries = append(asked, l), append(queries, timeline.Query{
				Partition: timeline.Partition{Topic: c.topics[topic], Number: int32(partition)}, Log: l.Range,
				Ages: []timeline.Moment{{At: c.now, End: l.End, Offsets: l.behind}},
			})
			l.behind = nil
		}
	}
	if err := divide(len(queries), workers, func(_, i int) { slices.Sort(queries[i].Ages[0].Offsets) }); err != nil {
		return err
	}
	for i, line := range source.Lines(queries) {
		asked[i].line = line
		if line.IsDenied() && asked[i].End > asked[i].Start {
			c.Denied++
		}
	}
	return nil
}

// scan reads the committed offsets of shard i. It uses the buffers of spare as scratch space, and returns them for the next call.
func (c *computation) scan(source Source, i int, spare shard) shard {
	groups, data, work := spare.groups[:0], varints(spare.data[:0]), 0
	var entries []entry
	err := source.Scan(i, func(g Scanned) {
		groups = append(groups, position{g.ID, len(data)})
		work += 1 + len(g.Offsets)
		a := activityOf(&g, c.rules.Of(g.ID))
		entries = c.entriesOf(&g, a.audience(), entries)
		c.appendEntries(&data, a, entries)
	})
	if errors.Is(err, panics.ErrRecovered) { // the panic may have left the last group's data incomplete, so discard all groups of the shard
		groups, data = nil, nil
	}
	slices.SortFunc(groups, func(a, b position) int {
		if c := strings.Compare(a.id, b.id); c != 0 {
			return c
		}
		return b.at - a.at
	})
	groups = slices.CompactFunc(groups, func(a, b position) bool { return a.id == b.id })
	c.shards[i] = shard{groups: slices.Clone(groups), data: bytes.Clone(data)} // without spare capacity

	c.mu.Lock()
	defer c.mu.Unlock()
	c.work += work
	if errors.As(err, &BrokerError{}) {
		c.BrokerUnknown, c.shards[i].watchProblem = cmp.Or(c.BrokerUnknown, err), err
	} else if err != nil {
		c.GroupsUnknown = cmp.Or(c.GroupsUnknown, fmt.Errorf("shard %d: %w", i, err))
		c.UnreadShards++
	}
	return shard{groups: groups, data: data}
}

// index returns the index of a topic in Snapshot.topics, or ignoredTopic. It adds the topic if it is new. It also records that a
// group of the given audience reads the topic.
func (c *computation) index(topic string, of audience) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	i, isKnown := c.indexes[topic]
	if !isKnown {
		i = ignoredTopic
		if !c.rules.IgnoresTopic(topic) {
			i = int64(len(c.topics))
			c.topics, c.audiences = append(c.topics, topic), append(c.audiences, of)
		}
		c.indexes[topic] = i
	}
	if i != ignoredTopic {
		c.audiences[i] = max(c.audiences[i], of)
	}
	return i
}

// millis converts a time to milliseconds since 1970. It returns 0 for the zero time.
func millis(t time.Time) int64 { return max(t.UnixMilli(), 0) }
