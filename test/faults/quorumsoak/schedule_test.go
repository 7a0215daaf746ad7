//go:build kafka

package quorumsoak

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// step is a line of a schedule. It has a command, an event, or a command that an event interrupts:
//
//	reset job-classic
//	kill-leader
//	move copy during late-request
type step struct{ command, target, event string }

func (s step) String() string {
	if s.command != "" && s.event != "" {
		return strings.TrimSpace(s.command+" "+s.target) + " during " + s.event
	}
	return strings.TrimSpace(s.command + s.event + " " + s.target)
}

func (s step) check() error {
	c, isCommand := commands[s.command]
	e, isEvent := events[s.event]
	switch {
	case s.command != "" && !isCommand || s.event != "" && !isEvent:
		return errors.New("unknown operation")
	case !slices.Contains(c.targets, s.target) && len(c.targets)+len(s.target) > 0:
		return fmt.Errorf("the target must be one of %q", c.targets)
	case e.losesData && isCommand && !c.survivesLoss:
		return errors.New("the right outcome of this command is unknown after this event")
	}
	return nil
}

type schedule []step

func (s schedule) String() string {
	var text []byte
	for _, step := range s {
		text = fmt.Appendln(text, step)
	}
	return string(text)
}

// operationCount counts the commands and the events.
func (s schedule) operationCount() (count int) {
	for _, step := range s {
		count++
		if step.command != "" && step.event != "" {
			count++
		}
	}
	return count
}

// readSchedule reads a file with a step on each line. It ignores comments, which begin with #.
func readSchedule(t *testing.T, file string) (steps schedule) {
	text, err := os.ReadFile(file)
	rig.Check(t, err)
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		var s step
		s.command, s.event, _ = strings.Cut(line, " during ")
		s.command, s.target, _ = strings.Cut(s.command, " ")
		if _, isEvent := events[s.command]; isEvent && s.event == "" {
			s.command, s.event = "", s.command
		}
		if err := s.check(); err != nil {
			t.Fatalf("%s: %q: %v", file, line, err)
		}
		steps = append(steps, s)
	}
	return steps
}
