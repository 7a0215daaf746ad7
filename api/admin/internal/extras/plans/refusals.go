package plans

import (
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/text/table"
)

// InUseError refuses to change a group that has members.
type InUseError struct {
	Group, State string
	Members      []cluster.Member
	Topics       []string // the topics whose offsets the plan would delete although members read them
}

func (e *InUseError) Error() string {
	reads, members := "", "a member is about to join"
	if len(e.Topics) > 0 {
		reads = " and reads " + strings.Join(e.Topics, ", ")
	}
	if len(e.Members) > 0 {
		members = table.List(e.Members, len(e.Members), 5, func(m cluster.Member) string { return fmt.Sprintf("%s (%s)", m.ID, m.Host) })
	}
	return fmt.Sprintf("group %q is in use (%s)%s: %s", e.Group, e.State, reads, members)
}

// OutdatedError refuses a plan because offsets have changed since it was made.
type OutdatedError struct {
	Group       string
	Differences []Difference

	isMissing bool // the group does not exist
}

// Difference describes a partition whose current offset is not the one that a plan expects. The value -1 means no offset.
type Difference struct {
	Partition         entity.TopicPartition
	Expected, Current int64
}

func (e *OutdatedError) Error() string {
	if e.isMissing {
		return fmt.Sprintf("there is no group %q, but the plan expects its offsets: correct the name, or make a new plan", e.Group)
	}
	differences := table.List(e.Differences, len(e.Differences), 3, func(d Difference) string {
		return fmt.Sprintf("%s is at %s, not %s", d.Partition, formatOffset(d.Current), formatOffset(d.Expected))
	})
	return fmt.Sprintf("group %q has changed since the plan was made: %s", e.Group, differences)
}

func formatOffset(n int64) string {
	if n == -1 {
		return "none"
	}
	return fmt.Sprint(n)
}

// UnclearError means that an undo could refer to several changes, and that kcoord does not guess which one is meant.
type UnclearError struct {
	Candidates []history.Event

	group, advice string
	addition      string // text that is appended to the error message
}

func (e *UnclearError) Error() string {
	if len(e.Candidates) == 1 {
		return fmt.Sprintf("the latest change of group %q may be a consumer's ordinary commit: to reverse it, add --event %s", e.group, inspect.FormatEventTime(e.Candidates[0].At)) + e.addition
	}
	return fmt.Sprintf("several changes of group %q may be meant: %s", e.group, e.advice) + e.addition
}

// NoMatchError refuses a pattern that selects no group, because that is probably a typo.
type NoMatchError struct {
	Pattern int // the index of the pattern in the request
}

func (e *NoMatchError) Error() string { return "no group matches a pattern" }
