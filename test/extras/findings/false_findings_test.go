//go:build kafka && full

package findings

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// grace is the time that kcoord gets to judge a group after its first commit, or after the broker's return.
const grace = 30 * time.Second

// excuse is a time in which kcoord need not judge a group.
type excuse struct{ untilMs atomic.Int64 }

func (e *excuse) begin()                   { e.untilMs.Store(math.MaxInt64) }
func (e *excuse) end()                     { e.untilMs.Store(time.Now().Add(grace).UnixMilli()) }
func (e *excuse) covers(at time.Time) bool { return at.UnixMilli() < e.untilMs.Load() }

// ordinaryEvents are the kinds that do not look like an accident. A rebalance can refuse the offsets of a transaction.
var ordinaryEvents = []string{"progress", "rebalanced", "commit-refused"}

// isNew reports whether it gets these values for the first time.
func (o *observer) isNew(values ...any) bool {
	_, isKnown := o.reported.LoadOrStore(fmt.Sprintln(values...), true)
	return !isKnown
}

// report fails the test, and lets it go on.
func (o *observer) report(at time.Time, step string, group, text string) {
	o.site.t.Errorf("FALSE at %s (%s, after the %s): group %s: %s\n%s", formatTime(at), o, step, group, text, o.formatHistory(group))
}

// checkMetrics reports each finding of a healthy group once for each step. A group without series fails too, because
// it could not have a finding.
func (o *observer) checkMetrics() {
	at, step := time.Now(), *o.site.step.Load()
	page, err := o.scrape()
	if o.site.t.Context().Err() != nil { // the test's cleanup may have killed the broker
		return
	}
	if err != nil {
		if o.isNew("scrape", step) {
			o.site.t.Errorf("%s, after the %s: %v", o, step, err)
		}
		return
	}
	isBrokerAway := o.site.outage.covers(at)
	mayChangeMode := isBrokerAway || o.site.apps[0].startup.covers(at)
	if polls := page.values["kcoord_watch_sampled"] == 1; polls != (o.mode == polled) && !mayChangeMode && o.isNew("mode", step) {
		o.site.t.Errorf("FALSE at %s (%s, after the %s): kcoord_watch_sampled is %t", formatTime(at), o, step, polls)
	}

	listGroups := sync.OnceValues(o.listGroups)
	for _, a := range o.apps() {
		if a.isHarmed.Load() {
			continue
		}
		isExcused := isBrokerAway || a.startup.covers(at)
		if len(a.topics) > 0 && !page.hasLag[a.group] && !isExcused && o.isNew(a.group, "lag", step) {
			o.reporting.Go(func() { o.report(at, step, a.group, "the metrics lack its lag") })
		}
		for _, kind := range page.findings[a.group] {
			if kind == "not-judged" && isExcused || !o.isNew(a.group, kind, step) {
				continue
			}
			o.reporting.Go(func() {
				groups, err := listGroups()
				text := cmp.Or(findingOf(groups[a.group], kind).GetText(), fmt.Sprintf("the list of groups lacks it (error: %v)", err))
				o.report(at, step, a.group, "finding "+kind+": "+text)
			})
		}
	}
}

// checkHistory reports the events and log lines of healthy groups that look like an accident.
func (o *observer) checkHistory() error {
	at, step, warnings := time.Now(), *o.site.step.Load(), o.warnings()
	return concurrently(o.apps(), func(a *app) error {
		events, err := o.history(a.group)
		if a.isHarmed.Load() {
			return nil
		}
		for _, w := range warnings[a.group] {
			if o.isNew(w) {
				o.report(at, step, a.group, fmt.Sprintf("log line %+v", w))
			}
		}
		for _, e := range events {
			if slices.Contains(ordinaryEvents, e.GetKind()) || !o.isNew(a.group, e.GetKind(), e.GetAtMs(), e.GetDetail()) {
				continue
			}
			mayBeSuspected := !a.hasMembers() || e.GetKind() == "rewind" // librdkafka retries old commits
			if e.GetSuspected() && strings.Contains(e.GetDetail(), "may have") && mayBeSuspected {
				o.site.t.Logf("SUSPICION (%s): group %s: %s", o, a.group, formatEvent(e))
			} else {
				o.report(at, step, a.group, "event "+formatEvent(e))
			}
		}
		if len(events) == 0 && len(a.topics) > 0 {
			return cmp.Or(err, fmt.Errorf("%s: group %s has no history", o, a.group))
		}
		return err
	})
}

// checkHistories also fails if a history is missing.
func (s *site) checkHistories() {
	rig.Check(s.t, within(patience, func() error { return concurrently(s.observers, (*observer).checkHistory) }))
}
