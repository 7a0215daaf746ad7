package diagnosis

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

var now = time.UnixMilli(1_800_000_000_000)

const second, minute, hour, day = time.Second, time.Minute, time.Hour, 24 * time.Hour

func ago(d time.Duration) time.Time { return now.Add(-d) }

// late returns a group with a member that commits, and is ten minutes behind without a trend.
func late() *Facts {
	return &Facts{
		Group: "a b", Members: 1, Committed: ago(second), Rebalanced: ago(hour), Records: 600, Age: 10 * minute, HasTrend: true,
		Waited: 2 * minute, TrendSince: ago(40 * second), Arriving: 60,
		Slowest: Partition{Topic: "t", Number: 2, Offset: 1000, Records: 600, Age: 10 * minute, Committed: ago(second), StillSince: ago(second)},
	}
}

func (f *Facts) lastCommit(d time.Duration) {
	f.Committed, f.Slowest.Committed, f.Slowest.StillSince = ago(d), ago(d), ago(d)
}

// weekly makes the group a job that runs once a week.
func (f *Facts) weekly(lastRun time.Duration) {
	f.LateAfter, f.Members, f.Rebalanced, f.Age = 7*day, 0, ago(lastRun), lastRun
	f.lastCommit(lastRun)
}

// firstLook leaves only the history, which has the offset of a minute ago.
func (f *Facts) firstLook(earlier int64) {
	f.HasTrend, f.Waited, f.Past.Earlier, f.Past.EarlierOffset = false, 0, ago(minute), earlier
}

// crashLoop gives the group an old offset, and one rebalance a minute up to now. The arguments are the numbers of members.
func (f *Facts) crashLoop(members ...int) {
	f.lastCommit(30 * minute)
	for i, n := range members {
		f.Past.Rebalances = append(f.Past.Rebalances, Rebalance{At: ago(time.Duration(len(members)-1-i) * minute), Count: 1, Members: n})
		f.Members = n
	}
	f.Rebalanced, f.Past.MembersSince, f.Slowest.StillSince = now, now, now
}

// rebalances returns one rebalance every ten seconds, up to now.
func rebalances(n int, client func(i int) string, members func(i int) int) (all []Rebalance) {
	for i := range n {
		all = append(all, Rebalance{At: ago(time.Duration(n-i) * 10 * second), Count: 1, By: Client{ID: client(i)}, Cause: "a member left", Members: members(i)})
	}
	return all
}

func TestDiagnose(t *testing.T) {
	one, each := func(int) string { return "c" }, func(i int) string { return fmt.Sprint(i / 2) }
	flapping, growing := func(i int) int { return 1 + i%2 }, func(i int) int { return i }
	runs := func(i int) int { return []int{1, 2, 1, 0}[i%4] }
	for name, tc := range map[string]struct {
		change     func(*Facts)
		want, text string // the kinds with their durations, and a part of the first text and its command
	}{
		"late, but steady":       {func(*Facts) {}, "", ""},
		"a second behind":        {func(f *Facts) { f.Age, f.Waited, f.Slowest.Age, f.Trend = second, 0, second, 99; f.lastCommit(hour) }, "", ""},
		"no commit":              {func(f *Facts) { f.lastCommit(8 * minute); f.Past.Reader = Client{"c", "/h"} }, "stuck 8m0s", `t-2, with a lag of 600 records. The partition belongs to client "c" at /h.`},
		"idle until lately":      {func(f *Facts) { f.lastCommit(day) }, "stuck 10m0s", "--topic t --partition 2 --offset 1000 --max-messages 1 kcoord offsets reset 'a b' --topic t:2 --to-offset 1001"},
		"after a marker":         {func(f *Facts) { f.lastCommit(day); f.Slowest.Record = 1001 }, "stuck 10m0s", "--to-offset 1002"},
		"without a member":       {func(f *Facts) { f.lastCommit(day); f.Slowest.IsUnassigned = true }, "stuck 10m0s", "none has the partition"},
		"a pending first offset": {func(f *Facts) { f.Uncommitted, f.PendingBlocker = 1, &Blocker{TransactionalID: "x"} }, "not-judged", "kcoord txns describe x"},
		"repeats its offset":     {func(f *Facts) { f.Past.StillSince, f.Trend = ago(7*minute), 60 }, "stuck 7m0s", ""},
		"has just started": {func(f *Facts) {
			f.Rebalanced, f.Past.StillSince, f.Past.MembersSince = ago(second), ago(hour), ago(second)
		}, "not-judged", "have not moved offset 1000 of t-2 yet"},
		"stuck through a rebalance": {func(f *Facts) {
			f.Rebalanced, f.Past.StillSince, f.Past.MembersSince = ago(second), ago(5*minute), ago(hour)
		}, "stuck 5m0s", ""},
		"blocked": {func(f *Facts) { f.Blocker = &Blocker{TransactionalID: "x y", Started: ago(8 * minute)} }, "stuck 8m0s", "kcoord txns describe 'x y'"},
		"blocked at the broker": {func(f *Facts) {
			f.Blocker = &Blocker{TransactionalID: "x", ProducerID: 7, IsAtBroker: true, Started: ago(hour)}
		}, "stuck 10m0s", "times out. kcoord txns list --producer-id 7"},
		"blocked by a marker": {func(f *Facts) {
			f.Blocker = &Blocker{TransactionalID: "x", Started: ago(8 * minute), Obstacle: "t-0 lacks its marker"}
		}, "stuck 8m0s", "It has ended, but t-0 lacks its marker."},
		"blocked by an unknown producer": {func(f *Facts) { f.Blocker = &Blocker{ProducerID: 7}; f.lastCommit(3 * minute) }, "stuck 3m0s", "producer 7. kcoord txns find-hanging"},
		"a new transaction":              {func(f *Facts) { f.Blocker = &Blocker{Started: ago(second)} }, "", ""},
		"an unknown start":               {func(f *Facts) { f.Blocker = &Blocker{ProducerID: 7} }, "", ""},
		"an old timestamp":               {func(f *Facts) { f.WaitingSince, f.Trend = ago(15*second), 60; f.lastCommit(hour) }, "", ""},
		"an old timestamp waits":         {func(f *Facts) { f.WaitingSince = ago(2 * minute); f.lastCommit(hour) }, "stuck 2m0s", ""},

		"a crash loop, up":   {func(f *Facts) { f.crashLoop(1, 0, 1) }, "stuck 2m0s", ""},
		"a crash loop, down": {func(f *Facts) { f.crashLoop(1, 0, 1, 0) }, "no-members 0s", ""},
		"the first start":    {func(f *Facts) { f.crashLoop(0, 1) }, "not-judged", "have not moved"},
		"the first crash":    {func(f *Facts) { f.crashLoop(1, 0); f.Past.Rebalances = nil }, "not-judged", "have not moved"},

		"members have left":      {func(f *Facts) { f.Members, f.Rebalanced = 0, ago(2*minute); f.lastCommit(3 * minute) }, "no-members 2m0s", "has no members, and"},
		"members have just left": {func(f *Facts) { f.Members, f.Rebalanced = 0, now }, "", ""},
		"abandoned":              {func(f *Facts) { f.Members, f.Rebalanced = 0, ago(day); f.lastCommit(day) }, "abandoned 24h0m0s", "no consumers for 24 hours, and is 600 records behind"},
		"assigns itself":         {func(f *Facts) { f.Members, f.Trend = 0, 60; f.lastCommit(5 * minute) }, "", ""},
		"assigns, and has ended": {func(f *Facts) { f.Members = 0; f.lastCommit(11 * minute) }, "no-members 11m0s", "no longer commits"},
		"assigns, and is stuck":  {func(f *Facts) { f.Members, f.Slowest.Age, f.Past.StillSince = 0, hour, ago(20*minute) }, "stuck 20m0s", ""},
		"a tool is no consumer":  {func(f *Facts) { f.Members, f.Past.ToolCommit = 0, f.Committed }, "no-members 1h0m0s", ""},

		"within its own time":      {func(f *Facts) { f.LateAfter, f.Trend = hour, 60; f.lastCommit(10 * minute) }, "", ""},
		"after its own time":       {func(f *Facts) { f.LateAfter = 5 * minute; f.lastCommit(8 * minute) }, "stuck 8m0s", ""},
		"a weekly job":             {func(f *Facts) { f.weekly(6 * day) }, "", ""},
		"a weekly job has not run": {func(f *Facts) { f.weekly(7 * day) }, "no-members 168h0m0s", ""},
		"retention does not wait":  {func(f *Facts) { f.LateAfter, f.RecordRetention = day, Retention{Since: ago(50 * minute), Time: hour} }, "records-expire-soon 5m0s", ""},

		"after a confirmed reset": {func(f *Facts) { f.Trend, f.Past.ToolCommit = 60, ago(second) }, "not-judged", ""},
		"the lag grows":           {func(f *Facts) { f.Trend = 60 }, "falling-behind 10m0s", "grows by 60 records a minute. kcoord offsets history"},
		"the lag varies":          {func(f *Facts) { f.Trend = 5 }, "", ""},
		"before a commit":         {func(f *Facts) { f.Trend, f.TrendPause = 30, 0.5 }, "", ""},
		"after a restart":         {func(f *Facts) { f.Trend, f.Rebalanced = 60, ago(10*second) }, "not-judged", "catches up"},
		"slow, by a sample":       {func(f *Facts) { f.firstLook(970) }, "not-judged", "catches up"},
		"fast, by a sample":       {func(f *Facts) { f.firstLook(300); f.RecordRetention = Retention{Since: ago(hour), Time: hour} }, "", ""},

		"lost":           {func(f *Facts) { f.Lost, f.RecordRetention = 3, Retention{Since: ago(hour), Time: hour} }, "lost-records", "3 records"},
		"many are lost":  {func(f *Facts) { f.Lost = 1234567 }, "lost-records", "1,234,567 records"},
		"records expire": {func(f *Facts) { f.RecordRetention = Retention{Topic: "t", Since: ago(50 * minute), Time: hour} }, "records-expire-soon 5m0s", "in 10 minutes"},
		"records stay":   {func(f *Facts) { f.RecordRetention = Retention{Since: ago(28 * day), Time: 30 * day} }, "", ""},
		"offsets expire": {func(f *Facts) {
			f.Members, f.Rebalanced, f.OffsetRetention = 0, ago(150*hour), Retention{Since: ago(150 * hour), Time: 7 * day}
			f.lastCommit(150 * hour)
		}, "offsets-expire-soon 6h0m0s, abandoned 150h0m0s", "in 18 hours"},
		"members keep offsets": {func(f *Facts) { f.OffsetRetention = Retention{Since: ago(9 * day), Time: 7 * day} }, "", ""},

		"reset":        {func(f *Facts) { f.Past.Reset = Reset{At: ago(minute), Forward: 5, CanUndo: true} }, "reset 1m0s", "skipped 5 records. kcoord offsets undo 'a b'"},
		"caught up":    {func(f *Facts) { f.Past.Reset = Reset{At: ago(minute), Back: 5} }, "reset 1m0s", "kcoord offsets history"},
		"a mixed plan": {func(f *Facts) { f.Past.Reset = Reset{At: ago(minute), Back: 5, Deleted: 2} }, "reset 1m0s", "5 records. The reset also deleted its offsets of 2 partitions."},
		"an old reset": {func(f *Facts) { f.Past.Reset = Reset{At: ago(24 * hour), Back: 5} }, "", ""},

		"a job":                   {func(f *Facts) { f.Past.Rebalances = rebalances(8, one, runs) }, "repeated-rebalances 1m20s", ""},
		"a job with its own time": {func(f *Facts) { f.LateAfter, f.Past.Rebalances = hour, rebalances(40, one, runs) }, "", ""},
		"a client flaps in a run": {func(f *Facts) { f.LateAfter, f.Past.Rebalances = hour, rebalances(8, one, flapping) }, "repeated-rebalances 1m20s", ""},
		"rare commits":            {func(f *Facts) { f.lastCommit(4 * minute) }, "stuck 4m0s", "lag.rules"},

		"a client flaps":     {func(f *Facts) { f.Past.Rebalances = rebalances(8, one, flapping) }, "repeated-rebalances 1m20s", `client "c" has caused 8`},
		"a rolling restart":  {func(f *Facts) { f.Past.Rebalances = rebalances(20, each, flapping) }, "", ""},
		"many clients flap":  {func(f *Facts) { f.Past.Rebalances = rebalances(31, each, flapping) }, "repeated-rebalances 5m10s", "31 times in 5 minutes"},
		"members start":      {func(f *Facts) { f.Past.Rebalances = rebalances(8, one, growing) }, "", ""},
		"the storm is over":  {func(f *Facts) { f.Past.Rebalances = rebalances(50, one, flapping)[:15] }, "", ""},
		"a long rebalance":   {func(f *Facts) { f.RebalancingSince = ago(40 * second) }, "long-rebalance 40s", "kcoord groups history"},
		"a short rebalance":  {func(f *Facts) { f.RebalancingSince = ago(second) }, "", ""},
		"the worst is first": {func(f *Facts) { f.MirrorProblem, f.Lost, f.WithoutEnd = "down", 1, 1 }, "lost-records, not-mirrored, not-judged", ""},

		"unwatched":         {func(f *Facts) { *f = Facts{Unjudged: "it is off"} }, "not-judged", "could not be judged: it is off."},
		"no offset":         {func(f *Facts) { *f = Facts{Uncommitted: 2} }, "not-judged", "2 partitions"},
		"beyond the end":    {func(f *Facts) { *f = Facts{BeyondEnd: 1} }, "not-judged", "beyond"},
		"no age":            {func(f *Facts) { *f = Facts{WithoutAge: 1} }, "not-judged", "age"},
		"perhaps a marker":  {func(f *Facts) { *f = Facts{Unreadable: 1, Records: 1} }, "not-judged", "the right Read"},
		"ages are off":      {func(f *Facts) { *f = Facts{LacksAges: true, Records: 1} }, "not-judged", "lag.seconds.enable"},
		"no history yet":    {func(f *Facts) { f.IsPastUnread = true }, "not-judged", "resets"},
		"no trend":          {func(f *Facts) { f.HasTrend = false }, "not-judged", "catches up"},
		"no times":          {func(f *Facts) { *f = Facts{Age: hour} }, "not-judged", "last had consumers"},
		"unknown retention": {func(f *Facts) { f.RecordRetention.Unknown = "denied" }, "not-judged", "unknown: denied."},
	} {
		f := late()
		tc.change(f)
		var got, texts []string
		for _, found := range Diagnose(f, now) {
			got = append(got, string(found.Kind))
			if !found.Since.IsZero() {
				got[len(got)-1] += fmt.Sprint(" ", now.Sub(found.Since))
			}
			text, command := Explain(f, found.Kind, now)
			texts = append(texts, text+" "+command+" "+SkipCommand(f, found.Kind, now))
		}
		if strings.Join(got, ", ") != tc.want || len(texts) > 0 && !strings.Contains(texts[0], tc.text) {
			t.Errorf("%s: %q and %q, not %q and %q", name, got, texts, tc.want, tc.text)
		}
	}
}

func TestUrgency(t *testing.T) {
	previous := -1
	for _, tc := range []struct {
		members int
		kind    Kind
	}{{1, LostRecords}, {0, Stuck}, {0, NoMembers}, {0, WasReset}, {1, LongRebalance}, {0, LostRecords}, {0, Abandoned}, {1, NotJudged}} {
		got := Urgency(&Facts{Members: tc.members}, []Finding{{Kind: tc.kind}})
		if got <= previous {
			t.Errorf("%v is not less urgent than the case before it", tc)
		}
		previous = got
	}
}

func TestCatchUpNeedsProgress(t *testing.T) {
	for name, change := range map[string]func(*Facts){
		"":                      func(*Facts) {},
		"a reset":               func(f *Facts) { f.Past.ToolCommit = ago(second) },
		"retention":             func(f *Facts) { f.Advance = 0 },
		"a stuck partition":     func(f *Facts) { f.Past.StillSince = ago(hour) },
		"an unknown end":        func(f *Facts) { f.WithoutEnd = 1 },
		"the members have left": func(f *Facts) { f.Members, f.Rebalanced = 0, now },
	} {
		f := late()
		f.Trend, f.Advance = -60, 120
		change(f)
		if left, isKnown := CatchUp(f, now); isKnown != (name == "") || isKnown && left != 10*minute {
			t.Errorf("%q: %v, %t", name, left, isKnown)
		}
	}
}

func TestNoSkipWhileCatchingUp(t *testing.T) {
	for trend, isGaining := range map[int64]bool{-60: true, -1: false, 60: false} {
		f := late()
		f.Trend, f.Advance = trend, 120
		text, _ := f.explainStuck(now)
		if strings.Contains(text, "may only be busy") != isGaining || (SkipCommand(f, Stuck, now) == "") != isGaining {
			t.Errorf("with a trend of %d: %s", trend, text)
		}
	}
}
