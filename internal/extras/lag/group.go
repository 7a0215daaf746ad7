package lag

import (
	"iter"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
)

const (
	// trendStep is the shortest time, in milliseconds, between the two past samples of the lag that a Group keeps. The trend is
	// measured from the older sample, so it spans several of a consumer's commits.
	trendStep = 30_000
	// minTrend is the shortest span of a trend, in milliseconds.
	minTrend = 10_000
)

// Group is the lag of a group. The embedded Total adds up only the partitions whose lag is known.
type Group struct {
	ID string
	Total
	activity
	// These fields count the partitions whose lag is not fully known.
	Uncommitted int // partitions with records but no committed offset, in a topic that the group reads
	BeyondEnd   int // partitions whose committed offset is higher than their end offset
	WithoutEnd  int // partitions whose start and end offsets no broker has reported
	WithoutAge  int // partitions with unread records whose age is unknown

	unreadable  int64 // the number of late partitions in which kcoord lacks the right to read, and whose single unread offset may be a transaction marker
	withoutWait int64 // the number of partitions in which neither timestamps nor arrivals tell whether a record is late
	waited      int64 // the longest time that kcoord has seen a record wait, in milliseconds
	arriving    int64 // the records that arrive per minute in the late partitions

	offsets       int64 // the sum of Topic.OffsetSum
	unassigned    int64 // the sum of Topic.Unassigned
	neverAssigned int64 // the part of unassigned that is in partitions without an offset

	// Times are in milliseconds since 1970.
	now          int64   // the time just after the computation read the end offsets
	slowest      slowest // the partition that is most likely stuck
	quiet        int64   // the number of late partitions whose offset does not move
	stillSince   int64   // the offset in slowest has not moved since this time; the time restarts when the group becomes empty or gets its first member
	triedSince   int64   // for diagnosis.Partition.TriedSince; 0: none
	waitingSince int64   // the earliest time at which an unread record can have arrived, whatever its timestamp says; 0: unknown
	lostSince    int64   // when a computation first found lost records, or sinceUnknown; 0: there are none
	watchProblem error   // copied from the shard: why its broker-coordinated groups may be out of date
	old, older   sample  // two earlier lags; the trend begins at older

	// late lists the late partitions, each encoded by slowest.appendTo. It is empty unless the group may have consumers.
	late varints
	// topics has an encoded Topic for each topic.
	topics varints
	names  []string // Snapshot.topics
}

// unknown returns the number of partitions whose lag is not fully known.
func (g *Group) unknown() int { return g.Uncommitted + g.BeyondEnd + g.WithoutEnd + g.WithoutAge }

// slowest describes a partition in which a group may be stuck. A Group has one value of this type for the partition that is most
// likely stuck. It may also have one for each partition in which a record has waited at least as long as diagnosis.Late.
type slowest struct {
	topic     int64 // an index of Snapshot.topics
	partition int64
	offset    int64 // the committed offset
	record    int64 // the offset of the first waiting record
	records   int64 // the lag
	age       int64 // how long the first waiting record has waited, in milliseconds; 0: no record waits
	committed int64 // the time of the earliest known commit of this offset; 0: unknown
	role      role
	pace      pace
}

// appendTo encodes p as varints, which slowest.read decodes. It stores the commit time relative to base.
func (p *slowest) appendTo(v *varints, base int64) {
	v.add(p.topic, p.partition, p.offset, p.record-p.offset, p.records, p.age, base-p.committed, int64(p.role))
	p.pace.appendTo(v, base, p.records)
}

func (p *slowest) read(v *varints, base int64) {
	v.read(&p.topic, &p.partition, &p.offset, &p.record, &p.records, &p.age, &p.committed, (*int64)(&p.role))
	p.record, p.committed = p.offset+p.record, base-p.committed
	p.pace.read(v, base, p.records)
}

func (p *slowest) position(names []string) Position {
	return Position{timeline.Partition{Topic: names[p.topic], Number: int32(p.partition)}, p.offset}
}

// quietFor returns how long a record has waited while the offset did not move. It returns 0 if that is less than diagnosis.Late,
// or unknown.
func (p *slowest) quietFor(now int64) int64 {
	if d := min(p.age, now-p.committed); p.committed > 0 && d >= diagnosis.Late.Milliseconds() {
		return d
	}
	return 0
}

// consider records a partition with lag, and makes it Group.slowest if it is the most likely one to be stuck. It prefers a
// partition whose offset does not move, because the partition with the oldest record may well be advancing.
func (g *Group) consider(p slowest) {
	quiet, longest := p.quietFor(g.now), g.slowest.quietFor(g.now)
	if quiet > 0 {
		g.quiet++
	}
	winsByAge := quiet == longest && p.age > g.slowest.age
	if quiet > longest || winsByAge {
		g.slowest = p
	}
	if p.age >= diagnosis.Late.Milliseconds() && g.MayHaveConsumers() {
		p.appendTo(&g.late, g.committed)
	}
}

// MayHaveConsumers reports whether the group has members, or has committed lately.
func (g *Group) MayHaveConsumers() bool {
	return g.Members > 0 || g.now-g.committed < diagnosis.MaxPause.Milliseconds()
}

func (g *Group) latePartitions(yield func(slowest) bool) {
	for r := g.late; len(r) > 0; {
		var p slowest
		p.read(&r, g.committed)
		if !yield(p) {
			return
		}
	}
}

// sample is the lag of a group in one computation. Two samples give a trend.
type sample struct {
	at, records int64 // the time of the computation, and the lag
	pause       int64 // the time since the group's latest commit; 0 if unknown
	offsets     int64 // the sum of the committed offsets
}

func (g *Group) sample() sample {
	s := sample{at: g.now, records: g.records, offsets: g.offsets}
	if g.committed > 0 {
		s.pause = g.now - g.committed
	}
	return s
}

// follow carries the trend, stillSince, triedSince and waitingSince over from the same group in the previous computation. The
// argument previous is the zero value if that computation did not have the group.
func (g *Group) follow(previous *Group) {
	if g.isShare { // the broker does not say when a share group's members have changed
		g.rebalanced = previous.rebalanced
		if previous.now > 0 && g.Members != previous.Members {
			g.rebalanced = g.now
		}
	}
	current := g.sample()
	g.old, g.older, g.stillSince = current, current, g.now
	if g.slowest.committed > 0 {
		g.stillSince = min(max(g.slowest.committed, g.rebalanced), g.now)
	}
	if g.withoutWait == 0 && g.unreadable == 0 && g.BeyondEnd == 0 {
		g.waitingSince = g.now - max(g.recordAge, g.waited)
	}
	if previous.partitions != g.partitions || previous.now == 0 { // two lags are comparable only if they cover the same partitions
		return
	}
	g.waitingSince = max(g.waitingSince, previous.waitingSince)
	g.old, g.older = previous.old, previous.older
	if g.now-g.old.at >= trendStep {
		g.old, g.older = current, g.old
	}
	a, b := &g.slowest, &previous.slowest
	if a.age == 0 || b.age == 0 {
		return
	}
	isStill := a.position(g.names) == b.position(previous.names)
	if isStill && (g.Members > 0) == (previous.Members > 0) {
		g.stillSince = min(g.stillSince, previous.stillSince)
	}
	hasRebalanced := previous.rebalanced > 0 && g.rebalanced > previous.rebalanced
	hadMembers := g.Members > 0 || hasRebalanced // a member may have come and gone between the two computations
	hasJoined := previous.Members == 0 && hadMembers
	wasCommittedBefore := a.committed > 0 && a.committed <= previous.triedSince
	hasStoodSinceTry := isStill || wasCommittedBefore
	switch {
	case previous.triedSince > 0 && hasStoodSinceTry:
		g.triedSince = previous.triedSince
	case isStill && previous.Stalled() >= diagnosis.Late:
		g.triedSince = previous.stillSince
	case isStill && hasJoined:
		g.triedSince = max(g.rebalanced, previous.now)
	}
}

// sinceUnknown is the value of lostSince if the group may have lost its records before the first computation.
const sinceUnknown = -1

// followLoss sets lostSince, the time at which a lag computation first found that unread records of the group were deleted.
//
// It stores that time only if an earlier computation has seen the group without lost records, and otherwise stores sinceUnknown.
// Computations run only while somebody asks for the lag. So without this rule, an old loss would look new after each pause.
//
// The argument mayBeHidden means that the group may have lost records that are missing from Total.lost.
func (g *Group) followLoss(previous *Group, mayBeHidden bool) {
	switch {
	case g.lost == 0 && g.WithoutEnd == 0 && !mayBeHidden:
	case previous.lostSince != 0:
		g.lostSince = previous.lostSince
	case previous.now == 0, previous.partitions < g.partitions:
		g.lostSince = sinceUnknown
	case g.lost > 0:
		g.lostSince = g.now
	}
}

// appendTo appends the numbers that shard.group reads.
func (g *Group) appendTo(v *varints) {
	g.Total.appendTo(v)
	g.activity.appendTo(v, g.now)
	v.add(int64(g.Uncommitted), int64(g.BeyondEnd), int64(g.WithoutEnd), int64(g.WithoutAge), int64(len(g.topics)))
	*v = append(*v, g.topics...)
	v.add(g.unreadable, g.now-g.waitingSince, g.lostSince)
	v.add(g.withoutWait, g.waited, g.arriving, g.unassigned, g.neverAssigned, g.offsets)
	for _, s := range [...]sample{g.old, g.older} {
		v.add(g.now-s.at, s.records-g.records, s.pause, g.offsets-s.offsets)
	}
	if g.recordAge > 0 {
		g.slowest.appendTo(v, g.committed)
		v.add(g.quiet, g.now-g.stillSince, g.triedSince, int64(len(g.late)))
		*v = append(*v, g.late...)
	}
}

// readOutline decodes the fields of g that Snapshot.Outlines provides. It returns the remaining varints, which encode the other
// fields.
func (s *shard) readOutline(g *Group, p position, names []string) varints {
	r := varints(s.data[p.at:])
	g.ID, g.now, g.names, g.watchProblem = p.id, s.now, names, s.watchProblem
	g.Total.read(&r)
	g.activity.read(&r, s.now)
	var uncommitted, beyondEnd, withoutEnd, withoutAge, size int64
	r.read(&uncommitted, &beyondEnd, &withoutEnd, &withoutAge, &size)
	g.Uncommitted, g.BeyondEnd, g.WithoutEnd, g.WithoutAge = int(uncommitted), int(beyondEnd), int(withoutEnd), int(withoutAge)
	g.topics = r.take(size)
	return r
}

func (s *shard) group(p position, names []string) (g Group) {
	r := s.readOutline(&g, p, names)
	r.read(&g.unreadable, &g.waitingSince, &g.lostSince, &g.withoutWait, &g.waited, &g.arriving, &g.unassigned, &g.neverAssigned, &g.offsets)
	g.waitingSince = s.now - g.waitingSince
	for _, old := range [...]*sample{&g.old, &g.older} {
		r.read(&old.at, &old.records, &old.pause, &old.offsets)
		old.at, old.records, old.offsets = s.now-old.at, g.records+old.records, g.offsets-old.offsets
	}
	if g.recordAge > 0 {
		g.slowest.read(&r, g.committed)
		g.quiet, g.stillSince, g.triedSince = r.next(), s.now-r.next(), r.next()
		g.late = r.take(r.next())
	}
	return g
}

// Change returns the change of the lag in records per minute. isKnown is false if the lag was not observed for long enough.
func (g *Group) Change() (perMinute int64, isKnown bool) {
	span := g.now - g.older.at
	if g.partitions == 0 || span < minTrend {
		return 0, false
	}
	return int64(float64(g.records-g.older.records) * 60_000 / float64(span)), true
}

// IsOverdue is like IsLate, but a record must also have waited for Rule.LateAfter.
func (g *Group) IsOverdue() bool { return g.IsLate() && duration(g.recordAge) >= g.Rule.LateAfter }

// Slowest returns the partition that is most likely stuck. It returns the zero value if no partition has a waiting record whose
// age is known.
func (g *Group) Slowest() diagnosis.Partition {
	p := &g.slowest
	if p.age == 0 {
		return diagnosis.Partition{}
	}
	found := g.partition(p)
	found.StillSince, found.TriedSince, found.Others = timeOf(g.stillSince), timeOf(g.triedSince), int(max(g.quiet-1, 0))
	return found
}

// Late returns the partitions in which a record has waited for at least diagnosis.Late. It returns none unless the group may have
// consumers. The results lack the fields StillSince, TriedSince and Others, which only Slowest sets.
func (g *Group) Late() iter.Seq[diagnosis.Partition] {
	return func(yield func(diagnosis.Partition) bool) {
		for p := range g.latePartitions {
			if !yield(g.partition(&p)) {
				return
			}
		}
	}
}

func (g *Group) partition(p *slowest) diagnosis.Partition {
	return diagnosis.Partition{
		Topic: g.names[p.topic], Number: int32(p.partition), Offset: p.offset, Records: p.records, Age: duration(p.age), Committed: timeOf(p.committed),
		Record: p.record, IsUnassigned: p.role == roleUnassigned,
	}
}

// Stalled returns how long the committed offset of the group's slowest partition has certainly not moved. It counts only the time
// during which the group had members and a record was waiting.
func (g *Group) Stalled() time.Duration {
	if g.Members == 0 {
		return 0
	}
	return duration(min(g.now-g.stillSince, g.slowest.age))
}

// Unassigned returns the sum of Topic.Unassigned.
func (g *Group) Unassigned() int64 { return g.unassigned }

// At returns the time of the group's computation. Its ages and other durations are measured at that time.
func (g *Group) At() time.Time { return time.UnixMilli(g.now) }
