package diagnosis

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

// Explain returns the text for a finding of Diagnose, and the command that the operator should run next. The text continues a
// sentence that begins with the group's name.
func Explain(f *Facts, kind Kind, now time.Time) (text, command string) {
	const describe, events, offsets, commits = "kcoord groups describe %s", "kcoord groups history %s", "kcoord offsets list %s", "kcoord offsets history %s"
	command = describe
	switch kind {
	case LostRecords:
		text, command = "has lost "+records(f.Lost)+", which the broker deleted before the group read them", offsets
	case CommitsRefused:
		return f.explainRefusals()
	case Stuck:
		return f.explainStuck(now)
	case NoMembers:
		text, command = "has no members", events
		if f.hasOutsiderCommitted() {
			text = "has no members and no longer commits"
		}
		text += fmt.Sprintf(", and is %s and %s behind", records(f.Records), span(f.Age))
	case RecordsExpireSoon:
		r := &f.RecordRetention
		text, command = fmt.Sprintf("has unread records in topic %s that the broker can delete %s, because retention.ms is %s", r.Topic, r.end(now), span(r.Time)), offsets
	case OffsetsExpireSoon:
		r := &f.OffsetRetention
		text, command = fmt.Sprintf("is %s behind, and its offsets can expire %s, because offsets.retention.minutes is %s", records(f.Records), r.end(now), span(r.Time)), offsets
	case WasReset, WentPastLost, Deleted, Expired:
		return f.Past.Reset.Explain(f.Group)
	case FallingBehind:
		text, command = fmt.Sprintf("is %s behind, and its lag grows by %s a minute", span(max(f.Age, f.Waited)), records(f.Trend)), commits
	case RepeatedRebalances:
		text, command = f.storm(now).explain(now), events
	case LongRebalance:
		text, command = "has been rebalancing for "+span(now.Sub(f.RebalancingSince)), events
	case NotMirrored:
		text = "is not mirrored: " + f.MirrorProblem
	case Abandoned:
		since, _ := f.abandonedSince(now)
		text, command = fmt.Sprintf("has had no consumers for %s, and is %s behind. Delete it if nobody needs it", span(now.Sub(since)), records(f.Records)), events
	case NotJudged:
		text = "could not be judged: " + f.explainDoubt(now)
		if f.PendingBlocker != nil && f.doubt(now) == lacksCommits {
			return f.PendingBlocker.explain(text + waitsForOffsets)
		}
	}
	if f.IsShare { // a share group has neither a history nor committed offsets
		command = describe
	}
	return strings.TrimSuffix(text, ".") + ".", shell.Command(command, f.Group)
}

// count formats a number with a noun like table.Count, but adds thousands separators. Do not use it for offsets, because
// operators copy offsets into commands.
func count(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return table.Digits(n) + " " + noun
}

func records(n int64) string { return count(n, "record") }

func partitions(n int) string { return count(int64(n), "partition") }

// span formats a duration as whole days, hours, minutes or seconds, rounded down.
func span(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 2*day:
		return count(int64(d/day), "day")
	case d >= 2*time.Hour:
		return count(int64(d/time.Hour), "hour")
	case d >= time.Minute:
		return count(int64(d/time.Minute), "minute")
	}
	return count(int64(d/time.Second), "second")
}

func (c Client) String() string {
	if c.Host == "" {
		return fmt.Sprintf("client %q", c.ID)
	}
	return fmt.Sprintf("client %q at %s", c.ID, c.Host)
}

func (r *Retention) end(now time.Time) string {
	if left := r.Since.Add(r.Time).Sub(now); left >= time.Second {
		return "in " + span(left)
	}
	return "at any time"
}

func (s storm) explain(now time.Time) string {
	text := fmt.Sprintf("has rebalanced %s in %s", count(int64(s.total), "time"), span(now.Sub(s.since)))
	if s.by != (Client{}) {
		text += fmt.Sprintf(", and %s has caused %s of these rebalances", s.by, table.Digits(int64(s.byClient)))
	}
	return text + ". The latest cause: " + cmp.Or(s.cause, "unknown")
}

func (f *Facts) explainDoubt(now time.Time) string {
	switch f.doubt(now) {
	case lacksEnds:
		return "the brokers have not reported the end of " + partitions(f.WithoutEnd)
	case isBeyondEnd:
		return "its offset is beyond the end of the log in " + partitions(f.BeyondEnd)
	case lacksCommits:
		if f.IsShare {
			return "its members have acknowledged no record yet in " + partitions(f.Uncommitted) + " with records"
		}
		if f.NeverAssigned > 0 {
			return "it subscribes to partitions with " + records(f.NeverAssigned) + ", but they have neither a member nor a committed offset"
		}
		return "it has no committed offset in " + partitions(f.Uncommitted) + " with records"
	case lacksAges:
		if f.LacksAges {
			return "records wait, and lag.seconds.enable is false"
		}
		return "the age of its waiting records is unknown in " + partitions(f.WithoutAge)
	case lacksRead:
		return "one offset waits in " + partitions(f.Unreadable) + ", and it may be a transaction marker. kcoord's account lacks the right Read on the topic"
	case lacksPast:
		return "kcoord has not read its recent resets and rebalances yet"
	case lacksProgress:
		p := &f.Slowest
		return fmt.Sprintf("it is %s behind, and its members have just changed. They have not moved offset %d of %s-%d yet", span(f.Age), p.Offset, p.Topic, p.Number)
	case lacksTimes:
		return "it is " + span(f.Age) + " behind, and kcoord does not know when it last had consumers"
	case lacksTrend:
		return "it is " + span(f.Age) + " behind, and kcoord has not seen yet whether it catches up"
	case lacksRecordRetention:
		return fmt.Sprintf("it is %s behind, and the retention time of topic %s is unknown: %s", span(f.Age), f.RecordRetention.Topic, f.RecordRetention.Unknown)
	case lacksOffsetRetention:
		return fmt.Sprintf("it is %s behind, and the broker's offsets.retention.minutes is unknown: %s", span(f.Age), f.OffsetRetention.Unknown)
	}
	return f.Unjudged
}
