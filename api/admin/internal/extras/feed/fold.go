package feed

import (
	"cmp"
	"slices"
	"time"
	"unique"

	"github.com/kcoord/kcoord/internal/model/history"
)

const (
	// If a group has more than maxRepeats similar events, they are merged into one entry. A group's rebalances are always merged.
	maxRepeats = 5
	// Similar events become one entry if they concern more than maxGroups groups, and each event comes within maxPause of the
	// previous one.
	maxGroups = 10
	maxPause  = time.Minute
	// maxResetPause replaces maxPause for offset resets. It is shorter, so that the feed shows two separate entries if someone
	// starts a reset tool twice.
	maxResetPause = 10 * time.Second
)

// signature is the value that similar events have in common. It omits the client id, because many clients choose a new id at each
// start.
type signature struct {
	kind                  history.Kind
	standing              history.Standing
	detail                string
	principal, user, host string
	command               int64 // the id of the command if it changed many groups, else 0, so that the events of a script that runs one command per group are merged too
}

func (s signature) maxPause() time.Duration {
	if s.kind == history.Reset && s.standing == history.Fact && s.command == 0 {
		return maxResetPause
	}
	return maxPause
}

func signatureOf(e *history.Event) unique.Handle[signature] {
	if e.Rebalance != nil && e.Rebalance.Cause == history.RemovedByDowngrade { // keep this event apart from other rebalances; otherwise the members' return would be merged with it and hide it
		return unique.Make(signature{kind: e.Kind, detail: e.Rebalance.Cause})
	}
	if e.Kind == history.Rebalanced {
		return unique.Make(signature{kind: e.Kind})
	}
	s := signature{kind: e.Kind, standing: e.Standing, detail: e.Detail, principal: e.By.Principal, user: e.By.User, host: e.By.Host}
	if e.By.Command.Groups > maxGroups {
		s.command = e.By.Command.ID
	}
	return unique.Make(s)
}

// run is one or more similar events of a group. Times are in milliseconds since 1970.
type run struct {
	group       string
	signature   unique.Handle[signature]
	first, last int64
	count       int64
	latest      []byte // the latest event, encoded, which takes much less memory than a history.Event
}

func compareRuns(a, b *run) int {
	if a.last != b.last {
		return cmp.Compare(a.last, b.last)
	}
	return cmp.Compare(a.group, b.group)
}

// runsOf merges the similar events of a group into runs. The events must be sorted by time.
func runsOf(id string, events []history.Event) (runs []*run) {
	similar := map[unique.Handle[signature]][]*history.Event{}
	for i := range events {
		s := signatureOf(&events[i])
		similar[s] = append(similar[s], &events[i])
	}
	for s, all := range similar {
		size := 1
		if len(all) > maxRepeats || s.Value().kind == history.Rebalanced {
			size = len(all)
		}
		for some := range slices.Chunk(all, size) {
			latest := some[len(some)-1]
			r := &run{group: id, signature: s, first: some[0].At.UnixMilli(), last: latest.At.UnixMilli(), latest: encode(*latest)}
			for _, e := range some {
				r.count += int64(max(e.Count, 1))
			}
			runs = append(runs, r)
		}
	}
	return runs
}

// encode serializes an event. Of the members that joined or left in a rebalance, it keeps only the member that presumably caused
// the rebalance.
func encode(e history.Event) []byte {
	if e.Rebalance != nil {
		r := *e.Rebalance
		isOther := func(id string) bool { return id != e.Presumed.MemberID }
		r.Joined = slices.DeleteFunc(slices.Clone(r.Joined), isOther)
		r.Left = slices.DeleteFunc(slices.Clone(r.Left), isOther)
		e.Rebalance = &r
	}
	return history.AppendEvent(nil, e)
}

// series holds the runs of similar events that the feed shows as one entry, oldest first.
type series []*run

func (s series) latest() *run { return s[len(s)-1] }

// groups returns the ids of the groups in a series, starting with the group of the latest event.
func (s series) groups() (ids []string) {
	seen := make(map[string]bool, len(s))
	for _, r := range slices.Backward(s) {
		if !seen[r.group] {
			seen[r.group], ids = true, append(ids, r.group)
		}
	}
	return ids
}

func (s series) entry() Entry {
	e := Entry{Groups: s.groups(), First: s[0].first}
	e.Latest, _ = history.DecodeEvent(s.latest().latest)
	common := s.latest().signature.Value()
	e.Latest.Standing = common.standing
	e.canUndo, e.isOneCommand = len(e.Groups) > 1 && s.canUndo(&e.Latest), common.command != 0
	if len(e.Groups) > 1 { // keep only what the events have in common, so that one group's client does not seem to have caused them all
		e.Latest.By = history.Actor{Principal: common.principal, User: common.user, Host: common.host}
		e.Latest.Presumed = history.Actor{}
	}
	for _, r := range s {
		e.Count, e.First = e.Count+r.count, min(e.First, r.first)
	}
	return e
}

// fold merges similar runs into entries. It returns at most limit entries, oldest first, and the total number of entries.
func fold(runs []*run, limit int) (entries []Entry, total int) {
	slices.SortFunc(runs, compareRuns)
	var all []series
	finish := func(s series) {
		if len(s) > maxGroups && len(s.groups()) > maxGroups {
			all = append(all, s)
		} else {
			all = slices.AppendSeq(all, slices.Chunk(s, 1))
		}
	}
	// A run holds the similar events of one group. Runs are merged only if they have the same class. So a group that keeps
	// repeating an event does not share a feed entry with the groups that had this event only a few times.
	type class struct {
		signature  unique.Handle[signature]
		isRepeated bool
	}
	open := map[class]series{}
	for _, r := range runs {
		c := class{r.signature, r.count > maxRepeats}
		s := open[c]
		if len(s) > 0 && r.last-s.latest().last > r.signature.Value().maxPause().Milliseconds() {
			finish(s)
			s = nil
		}
		open[c] = append(s, r)
	}
	for _, s := range open {
		finish(s)
	}
	for _, s := range latestOfEachKind(all, limit) {
		entries = append(entries, s.entry())
	}
	return entries, len(all)
}

// latestOfEachKind selects at most limit of the feed's entries, each of which is a series of similar events. It takes the latest
// series of each kind of event, then the second latest of each kind, and so on. The result is sorted by time.
func latestOfEachKind(all []series, limit int) (kept []series) {
	kindOf := func(s series) history.Kind { return s.latest().signature.Value().kind }
	byTime := func(a, b series) int {
		return cmp.Or(compareRuns(a.latest(), b.latest()), cmp.Compare(kindOf(a), kindOf(b)))
	}
	slices.SortFunc(all, byTime)
	turns, seen := make([][]series, min(limit, len(all))), map[history.Kind]int{}
	for _, s := range slices.Backward(all) {
		if turn := seen[kindOf(s)]; turn < len(turns) {
			turns[turn] = append(turns[turn], s)
			seen[kindOf(s)]++
		}
	}
	kept = slices.Concat(turns...)[:len(turns)]
	slices.SortFunc(kept, byTime)
	return kept
}
