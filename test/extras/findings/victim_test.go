//go:build kafka && full

package findings

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// backlog is the least number of records that wait in each partition at an accident. They take longer than a poll to arrive.
const backlog = 30

// victim is an application during its accident.
type victim struct {
	*app
	t    *testing.T
	want positions // after the undo
}

// runAccidents runs all accidents at once. t.Parallel would limit them to the number of cores.
func (s *site) runAccidents() {
	s.announce("start of the accidents")
	var running sync.WaitGroup
	for _, a := range s.apps {
		if a.accident != nil {
			running.Go(func() {
				s.t.Run(a.group+", "+a.accident.name, func(t *testing.T) { (&victim{app: a, t: t}).run() })
			})
		}
	}
	running.Wait()
}

func (v *victim) run() {
	defer func() {
		if v.t.Failed() {
			v.t.Logf("the history of %s:\n%s", v.group, v.rescuer.formatHistory(v.group))
		}
	}()
	v.causeAccident()
	began := time.Now()
	if err := within(time.Minute, v.checkReportedOnce); err != nil {
		v.t.Error(err)
	} else {
		v.t.Logf("reported after %s", time.Since(began).Round(time.Second))
	}
	v.stop()
	rig.Check(v.t, v.checkFindings(v.accident.kind))

	var remaining []string
	if v.accident.refusal == "" {
		v.expectUndo()
	} else {
		v.expectRefusal()
		remaining = []string{v.accident.kind}
	}
	rig.Check(v.t, within(time.Minute, func() error { return v.checkFindings(remaining...) }))

	// Neither the undo nor the application's return is another accident.
	rig.Check(v.t, v.scale(v.size))
	rig.Check(v.t, v.awaitProgress(v.t.Context()))
	v.awaitBacklog()
	rig.Check(v.t, errors.Join(v.checkFindings(remaining...), v.checkLog(), within(time.Minute, v.checkCounter)))
}

// causeAccident returns when the coordinator has other positions.
func (v *victim) causeAccident() {
	v.isHarmed.Store(true)
	v.stop()
	if v.rescuer.mode == polled { // the query makes the watch poll the empty group
		_, err := v.rescuer.history(v.group)
		rig.Check(v.t, err)
	}
	if err := v.checkFindings(); err != nil {
		v.t.Errorf("before the accident: %v", err)
	}
	before := v.mustPositions()
	v.want = maps.Clone(before)
	v.accident.cause(v)
	rig.Check(v.t, within(patience, func() error {
		if maps.Equal(v.mustPositions(), before) {
			return fmt.Errorf("the accident has not changed the positions %v", before)
		}
		return nil
	}))
}

// stop stops the application, and lets records arrive.
func (v *victim) stop() {
	rig.Check(v.t, v.scale(0))
	v.awaitBacklog()
}

func (v *victim) awaitBacklog() {
	first, err := v.route.ends(v.t.Context(), v.topics)
	rig.Check(v.t, err)
	rig.Check(v.t, within(patience, func() error {
		ends, err := v.route.ends(v.t.Context(), v.topics)
		for p, end := range first {
			if err == nil && ends[p] < end+backlog {
				return fmt.Errorf("the ends have only moved from %v to %v", first, ends)
			}
		}
		return err
	}))
}

func (v *victim) mustPositions() positions {
	all, err := v.positions(v.t.Context())
	rig.Check(v.t, err)
	return all
}

// findings returns the kinds in the latest scrape.
func (v *victim) findings() []string { return v.rescuer.latest.Load().findings[v.group] }

func (v *victim) checkReportedOnce() error {
	return errors.Join(v.checkFindings(v.accident.kind), v.checkLog(), v.checkCounter())
}

func (v *victim) checkFindings(want ...string) error {
	got := slices.DeleteFunc(slices.Clone(v.findings()), func(kind string) bool { return !slices.Contains(accidentKinds, kind) })
	if !slices.Equal(got, want) {
		return fmt.Errorf("the findings about accidents are %q, want %q", got, want)
	}
	return nil
}

func (v *victim) checkLog() error {
	got := v.rescuer.warnings()[v.group]
	if len(got) != 1 || got[0].Kind != v.accident.kind || got[0].Level != "warn" || got[0].Next == "" {
		return fmt.Errorf("the log has %+v, want one warning of the kind %s with a command", got, v.accident.kind)
	}
	return nil
}

// checkCounter compares the counter with the log, because it includes the accidents of other groups.
func (v *victim) checkCounter() error {
	var logged float64
	for _, warnings := range v.rescuer.warnings() {
		for _, w := range warnings {
			if w.Kind == v.accident.kind {
				logged++
			}
		}
	}
	series := fmt.Sprintf("kcoord_group_accidents_total{kind=%q}", v.accident.kind)
	if got := v.rescuer.latest.Load().values[series]; got == 0 || got != logged {
		return fmt.Errorf("%s is %v, and the log has %v such accidents", series, got, logged)
	}
	return nil
}

// commands returns the commands of the finding and the log, or one if they are equal. The list lacks deleted groups.
func (v *victim) commands() (commands []string) {
	if v.accident.kind != "deleted" {
		groups, err := v.rescuer.listGroups()
		rig.Check(v.t, err)
		finding := findingOf(groups[v.group], v.accident.kind)
		v.t.Logf("finding: %v", finding)
		commands = append(commands, finding.GetCommand())
	}
	for _, w := range v.rescuer.warnings()[v.group] {
		commands = append(commands, w.Next)
	}
	if len(commands) == 0 || slices.Contains(commands, "") {
		v.t.Fatalf("a command is missing: %q", commands)
	}
	return slices.Compact(commands)
}

func (v *victim) runCommand(command, flag string) (string, error) {
	out, err := v.rescuer.node.Admin(append(strings.Fields(command)[1:], flag)...)
	v.t.Logf("%s %s\n%s", command, flag, out)
	return out, err
}

var planRow = regexp.MustCompile(`(?m)^\S+ +\d+ +[-\d]+ +[-\d]+`)

// expectUndo runs the first command. The others must show the same plan.
func (v *victim) expectUndo() {
	commands := v.commands()
	var plans [][]string
	for _, command := range commands[1:] {
		out, err := v.runCommand(command, "--dry-run")
		rig.Check(v.t, err)
		plans = append(plans, planRow.FindAllString(out, -1))
	}
	out, err := v.runCommand(commands[0], "--yes")
	rig.Check(v.t, err)
	for _, plan := range plans {
		if len(plan) == 0 || !slices.Equal(plan, planRow.FindAllString(out, -1)) {
			v.t.Errorf("the commands %q have different plans", commands)
		}
	}
	v.expectPositions(v.want)
}

func (v *victim) expectRefusal() {
	before := v.mustPositions()
	for _, command := range v.commands() {
		out, err := v.runCommand(command, "--yes")
		if err == nil {
			v.t.Fatalf("%s was not refused", command)
		}
		rig.Expect(v.t, out, `kcoord: .*(`+v.accident.refusal+`)`)
	}
	v.expectPositions(before)
}

func (v *victim) expectPositions(want positions) {
	if got := v.mustPositions(); !maps.Equal(got, want) {
		v.t.Errorf("the positions are %+v, want %+v", got, want)
	}
}
