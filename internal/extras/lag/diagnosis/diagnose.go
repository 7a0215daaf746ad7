package diagnosis

import (
	"math"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/membercheck"
)

const (
	// Late is how long a record may wait before its group counts as late. Facts.LateAfter can give a group more time.
	Late = time.Minute
	// MaxPause is the longest expected time between two commits of a consumer that does not join its group. It is Flink's default
	// timeout for a checkpoint.
	MaxPause = 10 * time.Minute
	// maxAbsence is how long a group must have had neither commits nor members before it counts as abandoned.
	maxAbsence    = 24 * time.Hour
	longRebalance = 30 * time.Second

	// A group rebalances too often if one client causes at least MinRebalances rebalances within RebalanceWindow. The limit for
	// all clients together is manyRebalances. For comparison, a restart of one client causes up to four rebalances.
	RebalanceWindow = 10 * time.Minute
	MinRebalances   = 6
	manyRebalances  = 30
)

// Kind is the kind of a finding. The values are part of the admin API and of a metric, so they never change.
type Kind string

// The kinds, the most serious first.
const (
	LostRecords        Kind = "lost-records"
	CommitsRefused     Kind = "commits-refused"
	Stuck              Kind = "stuck"
	NoMembers          Kind = "no-members"
	RecordsExpireSoon  Kind = "records-expire-soon"
	OffsetsExpireSoon  Kind = "offsets-expire-soon"
	WentPastLost       Kind = "went-past-lost-records"
	WasReset           Kind = "reset"
	Deleted            Kind = "deleted"
	FallingBehind      Kind = "falling-behind"
	RepeatedRebalances Kind = "repeated-rebalances"
	LongRebalance      Kind = "long-rebalance"
	NotMirrored        Kind = "not-mirrored"
	Expired            Kind = "expired"
	Abandoned          Kind = "abandoned"
	NotJudged          Kind = "not-judged"
)

var kinds = []Kind{
	LostRecords, CommitsRefused, Stuck, NoMembers, RecordsExpireSoon, OffsetsExpireSoon, WentPastLost, WasReset, Deleted,
	FallingBehind, RepeatedRebalances, LongRebalance, NotMirrored, Expired, Abandoned, NotJudged,
}

// Rank is lower for more serious kinds.
func (k Kind) Rank() int { return slices.Index(kinds, k) }

// KindOfRank is the reverse of Kind.Rank.
func KindOfRank(rank int) Kind { return kinds[rank] }

// IsSevere reports whether the finding means that records are lost, or that no consumer reads the waiting records.
func (k Kind) IsSevere() bool {
	return k == LostRecords || k == CommitsRefused || k == Stuck || k == NoMembers
}

// Finding is a problem of a group that needs attention. It contains no text, because most findings are only counted. Explain
// builds the text when it is needed.
type Finding struct {
	Kind  Kind
	Since time.Time // the problem has existed since this time, or longer; zero: unknown
}

// Urgency returns a sort key that is lower for a group that needs attention sooner. Groups with consumers come first, because a
// dead group may keep its findings for a long time. Healthy groups and then ignored ones come last. The findings must be a result
// of Diagnose.
func Urgency(f *Facts, findings []Finding) int {
	if f.IsIgnored {
		return math.MaxInt
	}
	if len(findings) == 0 {
		return math.MaxInt - 1
	}
	has := func(k Kind) bool { return slices.ContainsFunc(findings, func(f Finding) bool { return f.Kind == k }) }
	isRead := f.Members > 0 || has(CommitsRefused) || has(Stuck) || has(FallingBehind)
	worst, class := findings[0].Kind, 3
	switch {
	case isRead && worst.IsSevere():
		class = 0
	case has(NoMembers):
		class = 1
	case isRead && worst != NotJudged, worst == WasReset, worst == WentPastLost, worst == Deleted:
		class = 2 // an accident is urgent even in an empty group, because operators stop the consumers for a reset
	}
	return class*len(kinds) + worst.Rank()
}

// Diagnose returns the findings that a group has at the time now, the most serious first.
func Diagnose(f *Facts, now time.Time) (all []Finding) {
	if f.IsIgnored {
		return nil
	}
	add := func(k Kind, since time.Time) { all = append(all, Finding{k, since}) }
	if f.Lost > 0 {
		add(LostRecords, f.LostSince)
	}
	isRefused := f.isRefused(now) // refused commits explain why the offsets do not move, so they replace several findings below
	if isRefused {
		add(CommitsRefused, f.Refusals.Since)
	}
	stuck, isStuck := f.stuckSince(now)
	if isStuck && !f.MayHaveMoved && !isRefused {
		add(Stuck, stuck)
	}
	if since, is := f.desertedSince(now); is && !f.MayHaveMoved && !isRefused {
		add(NoMembers, since)
	}
	if f.Lost == 0 && f.risksExpiry(now) {
		add(RecordsExpireSoon, f.RecordRetention.soonFrom())
	}
	needsCure := f.Refusals.Cause == membercheck.NoMember // until the cure, no offset expires, and an undo is refused
	if f.Age >= Late && f.Members == 0 && f.OffsetRetention.EndsSoon(now) && !needsCure {
		add(OffsetsExpireSoon, f.OffsetRetention.soonFrom())
	}
	if at := f.Past.Reset.At; !at.IsZero() && now.Sub(at) < ResetWindow && !needsCure {
		add(f.Past.Reset.Kind(), at)
	}
	if isBehind, _ := f.fallsBehind(now); isBehind && !isStuck && !isRefused {
		add(FallingBehind, later(f.arrival(max(f.Age, f.Waited), now), f.Rebalanced, f.Past.Reset.At, f.Past.ToolCommit))
	}
	if s := f.storm(now); s.total > 0 {
		add(RepeatedRebalances, s.since)
	}
	if !f.RebalancingSince.IsZero() && now.Sub(f.RebalancingSince) >= longRebalance {
		add(LongRebalance, f.RebalancingSince)
	}
	if f.MirrorProblem != "" {
		add(NotMirrored, time.Time{})
	}
	if since, is := f.abandonedSince(now); is && !isRefused {
		add(Abandoned, since)
	}
	d := f.doubt(now)
	isExplained := isRefused && d == lacksCommits
	if d != noDoubt && !isExplained {
		add(NotJudged, time.Time{})
	}
	slices.SortStableFunc(all, func(a, b Finding) int { return a.Kind.Rank() - b.Kind.Rank() })
	return all
}

// IsStalled reports whether the group seems to have the finding Stuck or NoMembers. A second read of the group must confirm the
// facts before either finding is reported.
func IsStalled(f *Facts, now time.Time) bool {
	_, isStuck := f.stuckSince(now)
	_, isDeserted := f.desertedSince(now)
	return isStuck || isDeserted
}

func later(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// earlier returns the earlier of two times. It ignores a zero time.
func earlier(a, b time.Time) time.Time {
	switch {
	case a.IsZero():
		return b
	case !b.IsZero() && b.Before(a):
		return b
	}
	return a
}

// arrival returns when an unread record of the given age began to wait. The age may come from a timestamp that is older than the
// record's real arrival. So the result is never earlier than WaitingSince.
func (f *Facts) arrival(age time.Duration, now time.Time) time.Time {
	return later(now.Add(-age), f.WaitingSince)
}

// late returns how long a record may stay unread before the group counts as late.
func (f *Facts) late() time.Duration { return max(Late, f.LateAfter) }

// isLate reports whether an unread record with the given age has waited so long that its group counts as late.
func (f *Facts) isLate(age time.Duration, now time.Time) bool {
	return now.Sub(f.arrival(age, now)) >= f.late()
}

// hasConsumers reports whether the group has members, or gets recent commits from consumers that assign their own partitions.
func (f *Facts) hasConsumers(now time.Time) bool {
	if f.Members > 0 {
		return true
	}
	return f.hasOutsiderCommitted() && now.Sub(f.Committed) < MaxPause
}

// hasOutsiderCommitted reports whether the latest commit to an empty group came from a consumer that assigns its partitions
// itself.
func (f *Facts) hasOutsiderCommitted() bool {
	const slack = time.Second // the allowed difference between the times of a commit and of its history event
	return f.Committed.After(later(f.Rebalanced, f.Past.ToolCommit.Add(slack)))
}

// stuckSince returns the time since which a record has waited in the slowest partition, while the group's offset there has not
// moved.
//
// If no earlier computation has seen the record arrive, stuckSince trusts the record's timestamp, so that operators get the
// finding the first time they look. That is wrong if a record with an old timestamp has only just arrived, but then the
// consumer's next commit ends the finding.
func (f *Facts) stuckSince(now time.Time) (since time.Time, isStuck bool) {
	p := &f.Slowest
	if !f.isLate(p.Age, now) || !f.hasConsumers(now) {
		return since, false
	}
	arrived := f.arrival(p.Age, now)
	if f.isBlocked(now) {
		return later(arrived, f.Blocker.Started), true
	}
	// A consumer may commit the same offset again and again. So the history may show that the offset stopped moving before the
	// time in p.Committed.
	since = earlier(p.Committed, f.Past.StillSince)
	if f.Members == 0 {
		since = later(arrived, earlier(since, p.StillSince))
		return since, f.Committed.Sub(since) >= max(MaxPause, f.LateAfter)
	}
	if since.IsZero() {
		since = now
	} else if f.Past.MembersSince.IsZero() {
		since = later(since, f.Rebalanced)
	}
	since = earlier(later(since, f.Past.MembersSince), p.StillSince)
	since = later(arrived, earlier(since, f.triedSince(now)))
	return since, now.Sub(since) >= f.late()
}

// isStanding reports whether a record in the slowest partition has waited too long, and the group's offset there has not moved
// for just as long. Unlike stuckSince, it allows no extra time after members have joined or left.
func (f *Facts) isStanding(now time.Time) bool {
	since := earlier(f.Slowest.Committed, f.Past.StillSince)
	return f.isLate(f.Slowest.Age, now) && !since.IsZero() && now.Sub(since) >= f.late()
}

// triedSince returns a time since which the committed offset in the slowest partition has not moved, although the group had
// members at that time. It returns zero if no such time is known. Later joins and leaves do not change the result. Otherwise a
// consumer in a crash loop would postpone the finding Stuck with each restart.
func (f *Facts) triedSince(now time.Time) (since time.Time) {
	p, rebalances := &f.Slowest, f.Past.Rebalances
	arrived := f.arrival(p.Age, now)
	if stands := earlier(p.Committed, f.Past.StillSince); !stands.IsZero() {
		late := later(stands, arrived).Add(f.late())
		i := slices.IndexFunc(rebalances, func(r Rebalance) bool { return r.Members > 0 && !r.At.Before(late) })
		if i >= 0 && slices.ContainsFunc(rebalances[i:], func(r Rebalance) bool { return r.Members == 0 }) {
			since = rebalances[i].At
		}
	}
	if since = earlier(since, p.TriedSince); since.IsZero() {
		return since
	}
	return later(since, arrived)
}

// isBlocked reports whether an open transaction has blocked the slowest partition for too long. It ignores a transaction that may
// have just begun: even a new transaction can have records with old timestamps.
func (f *Facts) isBlocked(now time.Time) bool {
	return f.Blocker != nil && !f.Blocker.Started.IsZero() && now.Sub(f.Blocker.Started) >= f.late()
}

// desertedSince reports whether the group is late and has no consumers, and since when it has had none. Such a group gets the
// finding NoMembers.
func (f *Facts) desertedSince(now time.Time) (since time.Time, isDeserted bool) {
	if !f.isLate(f.Age, now) || f.hasConsumers(now) || now.Sub(later(f.Committed, f.Rebalanced)) >= maxAbsence+f.LateAfter {
		return since, false
	}
	since = f.Committed
	if f.haveMembersLeft() {
		since = f.Rebalanced
	}
	return since, now.Sub(earlier(since, f.triedSince(now))) >= f.late()
}

// abandonedSince reports whether a group has late records, and has had neither commits nor members for a long time. It also
// returns when the group last had a commit or a member.
func (f *Facts) abandonedSince(now time.Time) (since time.Time, isAbandoned bool) {
	since = later(f.Committed, f.Rebalanced)
	return since, f.isLate(f.Age, now) && f.Members == 0 && !since.IsZero() && now.Sub(since) >= maxAbsence+f.LateAfter
}

// haveMembersLeft reports whether an empty group was last used by members, which have since left. It is false if the group was
// last used by consumers that assign their partitions themselves.
func (f *Facts) haveMembersLeft() bool { return !f.Rebalanced.IsZero() && !f.hasOutsiderCommitted() }

// EndsSoon reports whether less than a quarter of the retention time is left, and less than a day.
func (r *Retention) EndsSoon(now time.Time) bool {
	return r.Time > 0 && !r.Since.IsZero() && !r.soonFrom().After(now)
}

// soonFrom returns the time from which EndsSoon holds.
func (r *Retention) soonFrom() time.Time { return r.Since.Add(r.Time - min(r.Time/4, 24*time.Hour)) }

// storm describes repeated rebalances. The zero value means that there are none.
type storm struct {
	since    time.Time // the time of the first rebalance within RebalanceWindow
	total    int       // the number of rebalances since then
	by       Client    // the client that has caused the most rebalances
	byClient int       // the number of rebalances that this client has caused
	cause    string    // the cause of this client's latest rebalance
}

// latestRun returns the rebalances since the group was last empty.
func latestRun(all []Rebalance) []Rebalance {
	for i, r := range slices.Backward(all) {
		if r.Members == 0 {
			return all[i+1:]
		}
	}
	return all
}

// storm describes the group's repeated rebalances. It returns the zero value if the group does not rebalance repeatedly, or if
// its last rebalance is at least half a RebalanceWindow ago.
func (f *Facts) storm(now time.Time) (s storm) {
	all := f.Past.Rebalances
	if f.LateAfter > 0 { // an operator has given this group more time to read records, and so expects its members to come and go
		all = latestRun(all)
	}
	if len(all) == 0 || now.Sub(all[len(all)-1].At) >= RebalanceWindow/2 {
		return s
	}
	counts, withoutGrowth := map[Client]int{}, 0
	for i, r := range all {
		if now.Sub(r.At) >= RebalanceWindow {
			continue
		}
		if i > 0 && r.Members <= all[i-1].Members {
			withoutGrowth += r.Count
		}
		s.since, s.total = earlier(s.since, r.At), s.total+r.Count
		if counts[r.By] += r.Count; counts[r.By] >= s.byClient {
			s.by, s.byClient, s.cause = r.By, counts[r.By], r.Cause
		}
	}
	isGrowing := withoutGrowth < MinRebalances/2 // rebalances are normal while members start one by one
	areFew := s.byClient < MinRebalances && s.total < manyRebalances
	if isGrowing || areFew {
		return storm{}
	}
	return s
}

// doubt is a reason for the finding NotJudged. Facts.explainDoubt has its text.
type doubt int

const (
	noDoubt              doubt = iota
	lacksFacts                 // Facts.Unjudged has the reason
	lacksEnds                  // the end of a partition is unknown
	isBeyondEnd                // an offset is higher than the end of its partition
	lacksCommits               // a partition has records, but no offset
	lacksAges                  // records wait, but their age is unknown
	lacksRead                  // a partition's single unread offset may be a transaction marker, and kcoord lacks the permission to check
	lacksPast                  // the history was not read yet
	lacksProgress              // a late partition's offset has not moved, but the members have changed too recently to call the group stuck
	lacksTimes                 // it is unknown when a late group last had consumers
	lacksTrend                 // it is unknown whether a late group catches up
	lacksRecordRetention       // the retention time of a late topic is unknown
	lacksOffsetRetention       // the retention time of the group's offsets is unknown
)

// doubt returns the most important reason why findings may be missing.
func (f *Facts) doubt(now time.Time) doubt {
	switch {
	case f.Unjudged != "":
		return lacksFacts
	case f.WithoutEnd > 0:
		return lacksEnds
	case f.BeyondEnd > 0:
		return isBeyondEnd
	case f.Uncommitted > 0:
		return lacksCommits
	case f.WithoutAge > 0, f.LacksAges && f.Records > 0:
		return lacksAges
	case f.Unreadable > 0:
		return lacksRead
	case f.IsPastUnread:
		return lacksPast
	case !f.isLate(f.Age, now):
		return noDoubt
	}
	_, isAbandoned := f.abandonedSince(now)
	hadMembersLately := f.haveMembersLeft() && !isAbandoned
	hasRecentMembers := f.Members > 0 || hadMembersLately
	switch _, hasTrend := f.fallsBehind(now); {
	case IsStalled(f, now), f.risksExpiry(now): // missing facts do not matter, because the group already has a finding that needs action
		return noDoubt
	case f.isStanding(now) && hasRecentMembers:
		return lacksProgress
	case f.Members == 0 && f.Committed.IsZero() && f.Rebalanced.IsZero():
		return lacksTimes
	case f.keepsPace(now):
		return noDoubt
	case !hasTrend, f.RecordRetention.EndsSoon(now):
		return lacksTrend
	case f.RecordRetention.Unknown != "":
		return lacksRecordRetention
	case f.OffsetRetention.Unknown != "" && !f.hasConsumers(now):
		return lacksOffsetRetention
	}
	return noDoubt
}
