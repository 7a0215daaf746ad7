package group

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/classic"
	"github.com/kcoord/kcoord/coordinator/group/internal/consumer"
)

// State names that do not depend on the kind of a group.
const (
	stateEmpty   = "Empty"
	stateDead    = "Dead"
	stateUnknown = "Unknown" // state of a group in quarantine; Kafka's clients know this name
)

var stateNames = slices.Concat(classic.States[:], consumer.OwnStates[:], []string{stateUnknown})

// Validate returns an error if a filter contains a state or type that no group can have. Such a filter matches nothing,
// which would look as if there were no groups.
func (r List) Validate() error {
	return cmp.Or(validate(r.States, "states", stateNames, trimmed), validate(r.Types, "types", kindNames[:], untrimmed))
}

func validate(filter []string, what string, names []string, trim func(string) string) error {
	for i, f := range filter {
		if !slices.ContainsFunc(names, func(name string) bool { return matches(filter[i:i+1], name, trim) }) {
			return fmt.Errorf("no group is ever %q: the %s are %s", f, what, strings.Join(names, ", "))
		}
	}
	return nil
}

// list returns the groups of the shard that match the request's filters, sorted by id.
func (m *Machine) list(r List) []kmsg.ListGroupsResponseGroup {
	entries := m.matching(r)
	slices.SortFunc(entries, func(a, b *entry) int { return strings.Compare(a.id, b.id) })
	out := make([]kmsg.ListGroupsResponseGroup, len(entries))
	for i, e := range entries {
		l := e.listed()
		out[i] = kmsg.ListGroupsResponseGroup{Group: l.ID, ProtocolType: l.ProtocolType, GroupState: l.State, GroupType: l.Type}
	}
	return out
}

// Overview is like List, but also counts the members. The response is an unsorted []Listed.
type Overview struct{ List }

// Entity implements Request.
func (r Overview) Entity() (string, bool) { return "", false }

// Listed is a group in the response to Overview.
type Listed struct {
	ID, State, Type, ProtocolType string
	Members                       int
}

func (m *Machine) overview(r List) []Listed {
	entries := m.matching(r)
	out := slices.Grow([]Listed(nil), len(entries))
	for _, e := range entries {
		out = append(out, e.listed())
	}
	return out
}

// matching returns the groups that match the filters of a request, in any order.
func (m *Machine) matching(r List) (entries []*entry) {
	r.States = reduce(r.States, stateNames, trimmed)
	r.Types = reduce(r.Types, kindNames[:], untrimmed)
	for e := range m.dir.Unsorted() {
		if e.exists() && (len(r.States) == 0 || matches(r.States, e.state(), trimmed)) && matches(r.Types, kindNames[e.kind], untrimmed) {
			entries = append(entries, e)
		}
	}
	return entries
}

func (e *entry) listed() Listed {
	l := Listed{ID: e.id, ProtocolType: e.protocolType, State: e.state(), Type: kindNames[e.kind]}
	if e.members != nil {
		l.ProtocolType, l.Members = e.members.ProtocolType(), e.members.MemberCount()
	}
	return l
}

func (e *entry) exists() bool { return e.Stored || e.members != nil }

// state returns the name of the group's state. A group that is not in memory has no members, so its state is Empty.
func (e *entry) state() string {
	switch {
	case e.quarantined:
		return stateUnknown
	case e.members != nil:
		return e.members.State()
	}
	return stateEmpty
}

// trimmed removes the spaces around a name, like Java's String.trim. Kafka trims the state names in a filter, but not the type
// names.
func trimmed(name string) string {
	return strings.TrimFunc(name, func(r rune) bool { return r <= ' ' })
}

func untrimmed(name string) string { return name }

// matches reports whether a filter is empty or contains the name. The comparison ignores case. As in Java, a non-ASCII letter
// never matches an ASCII letter.
func matches(filter []string, name string, trim func(string) string) bool {
	for _, f := range filter {
		if f = trim(f); len(f) == len(name) && strings.EqualFold(f, name) {
			return true
		}
	}
	return len(filter) == 0
}

// reduce shortens a long filter, because clients can send any number of names. It removes the names that no group can
// have. If all names are removed, it keeps one, so that the filter still matches nothing.
func reduce(filter, names []string, trim func(string) string) []string {
	if len(filter) <= len(names) {
		return filter
	}
	known := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !matches(filter, name, trim) })
	if len(known) == 0 {
		return filter[:1]
	}
	return known
}

// ids returns the ids of all groups of the shard.
func (m *Machine) ids() []string {
	out := []string{}
	for e := range m.dir.All() {
		if e.exists() {
			out = append(out, e.id)
		}
	}
	return out
}
