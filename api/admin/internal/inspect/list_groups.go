package inspect

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Listed is an entry in a list of groups. The group may belong to kcoord or to the broker.
type Listed struct {
	group.Listed
	IsAtBroker bool
	MovingTo   string // the group's new owner; empty unless a move is running
	// Bypass and MirrorProblem come from the status of the mirror, which copies the group's offsets to the broker.
	Bypass, MirrorProblem string
}

// HasMirror reports whether kcoord copies its groups to the broker.
func (in *Inspector) HasMirror() bool { return in.Brokers() != nil && in.Node().MirrorStats().Enabled }

// Annotator returns a function that sets MovingTo, Bypass and MirrorProblem of a listed group. Annotator looks up the running
// moves only once, so get a new function for each response.
func (in *Inspector) Annotator() func(*Listed) {
	moving, hasMirror := in.Moving(entity.Group), in.HasMirror()
	return func(l *Listed) {
		l.MovingTo = moving[l.ID]
		if hasMirror && !l.IsAtBroker {
			s := in.Node().MirrorStatus(l.ID)
			l.Bypass, l.MirrorProblem = s.Bypass, s.Problem
		}
	}
}

// GroupFilter selects groups. The zero value selects all.
type GroupFilter struct {
	States, Types []string
	Pattern       *regexp.Regexp
}

func (f GroupFilter) selects(g *cluster.Group) bool {
	return isSelected(f.States, g.GroupState) && isSelected(f.Types, g.GroupType) && (f.Pattern == nil || f.Pattern.MatchString(g.Group))
}

func isSelected(filter []string, value string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(strings.TrimSpace(f), value) })
}

// BrokerGroups is a list of the broker's groups.
type BrokerGroups struct {
	Groups  []group.Listed // sorted
	Deleted []string       // groups that kcoord has deleted, but whose copied offsets remain at the broker
	Err     error          // why the list is incomplete
}

// Has reports whether the list has a group.
func (b *BrokerGroups) Has(id string) bool {
	_, has := slices.BinarySearchFunc(b.Groups, id, func(l group.Listed, id string) int { return strings.Compare(l.ID, id) })
	return has
}

func (b *BrokerGroups) add(g *cluster.Group, members int) {
	b.Groups = append(b.Groups, group.Listed{ID: g.Group, State: g.GroupState, Type: g.GroupType, ProtocolType: g.ProtocolType, Members: members})
}

// ListAtBroker lists the broker's groups. If isForLag is set, it also counts their members. For that it prefers the data of the
// watcher, which follows the broker's groups. It reads the remaining groups from the brokers, and returns them with their offsets
// in unwatched.
func (in *Inspector) ListAtBroker(ctx context.Context, f GroupFilter, isForLag bool) (list BrokerGroups, unwatched []*Group) {
	b, n := in.Brokers(), in.Node()
	if b == nil {
		return list, nil
	}
	listCtx, cancel := context.WithTimeout(ctx, topicinfo.Timeout)
	defer cancel()
	all, err := cluster.ListGroups(listCtx, b)
	list.Err = topicinfo.Explain(err)
	if err == nil && isForLag { // without isForLag, the caller may be moving groups, and then needs rights only on those groups
		list.Err = in.checkNoHiddenGroups(listCtx, b, all, f.Pattern)
	}
	all = slices.DeleteFunc(all, func(g *cluster.Group) bool { return !f.selects(g) })
	// The watcher's copy of the broker's groups may be stale: it may still have a group that kcoord has taken over and then
	// deleted. So use the copy only to report lag (isForLag). Other callers need the exact owner of each group, because they may
	// use the list to move groups between kcoord and the broker.
	if isForLag && IsWatching(n) && n.Watcher().Status().Problem == nil {
		all = list.addWatched(n, all)
	}

	ctx, cancel = context.WithTimeout(ctx, 3*topicinfo.Timeout)
	defer cancel()
	all, deleted, err := keepBrokers(ctx, in, entity.Group, all, func(g *cluster.Group) string { return g.Group }, nil, n.HasGroup)
	list.Deleted = slices.DeleteFunc(deleted, n.HasGroup) // kcoord may have finished taking over one of them meanwhile
	list.Err = cmp.Or(list.Err, err)
	if isForLag {
		unwatched, err = readAll(ctx, b, all)
		list.Err = cmp.Or(list.Err, err)
	}
	for _, g := range all {
		list.add(g, len(g.Members))
	}
	// Two brokers can list a group while its coordinator moves.
	slices.SortFunc(list.Groups, func(a, b group.Listed) int { return strings.Compare(a.ID, b.ID) })
	list.Groups = slices.CompactFunc(list.Groups, func(a, b group.Listed) bool { return a.ID == b.ID })
	return list, unwatched
}

// addWatched adds the groups that the watcher knows to b, unless kcoord has them. It returns the groups that the watcher does not
// know.
func (b *BrokerGroups) addWatched(n *coordinator.Node, all []*cluster.Group) (others []*cluster.Group) {
	for _, g := range all {
		switch found, isWatched := n.Watcher().Find(g.Group); {
		case !isWatched:
			others = append(others, g)
		case !n.HasGroup(g.Group):
			b.add(g, found.Members)
		}
	}
	return others
}

// ReadAgain asks the broker again for groups that ListAtBroker or ShareGroups has returned. It returns the groups whose offsets
// it could read, and all share groups.
func (in *Inspector) ReadAgain(ctx context.Context, groups []*Group) ([]*Group, error) {
	b := in.Brokers()
	if b == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, topicinfo.Timeout)
	defer cancel()
	listed := make([]*cluster.Group, len(groups))
	for i, g := range groups {
		listed[i] = new(*g.listed)
	}
	return readAll(ctx, b, listed)
}

// readAll asks the brokers for the members and offsets of the listed groups. It returns the groups whose offsets it could read,
// and all share groups.
func readAll(ctx context.Context, b cluster.Brokers, listed []*cluster.Group) (all []*Group, _ error) {
	membersErr := cluster.AddMembers(ctx, b, listed)
	offsetsErr := cluster.AddOffsets(ctx, b, listed)
	cluster.AddShareOffsets(ctx, b, listed)
	for _, l := range listed {
		g := brokersGroup(l.Group, l.Description)
		g.Type, g.Offsets, g.listed = l.GroupType, l.Offsets, l
		if g.IsShareGroup() {
			g.setShareOffsets(l)
		}
		if l.OffsetsErr == nil || g.IsShareGroup() {
			all = append(all, g)
		}
	}
	return all, topicinfo.Explain(cmp.Or(membersErr, offsetsErr))
}
