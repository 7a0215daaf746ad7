package lags

import (
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/lag/diagnosis"
)

// Judge gives groups their lag and their findings from the shared snapshot.
type Judge struct {
	Node     *coordinator.Node
	Snapshot *lag.Snapshot // nil: there is none yet
}

// subject is what a listing knows about a group.
type subject struct {
	id, groupType           string
	isAtBroker              bool
	movingTo, mirrorProblem string
	lost                    int64 // for a group that the snapshot lacks
}

const ownerKcoord, ownerBroker = "kcoord", "broker"

func subjectOf(l *adminpb.ListedGroup) subject {
	return subject{l.Group, l.Type, l.Owner == ownerBroker, l.MovingTo, l.MirrorProblem, l.GetLostRecords()}
}

// find finds no group while it moves, because its offsets may be incomplete.
func (j Judge) find(s *subject) (lag.Group, bool) {
	if j.Snapshot == nil || s.movingTo != "" {
		return lag.Group{}, false
	}
	return j.Snapshot.Find(int(coordinator.ShardOf(s.id, int(j.Node.Partitions()))), s.id)
}

// facts returns the facts of a group, and their time. The arguments g and isFound are the results of find.
func (j Judge) facts(s *subject, g *lag.Group, isFound bool) (f diagnosis.Facts, at time.Time) {
	if isFound {
		f, at = j.Snapshot.Facts(g), g.At()
	} else {
		f, at = diagnosis.Facts{Group: s.id, Lost: s.lost, Unjudged: j.whyMissing(s)}, time.Now()
	}
	f.MirrorProblem = s.mirrorProblem
	return f, at
}

func (j Judge) whyMissing(s *subject) string {
	switch {
	case s.movingTo != "":
		return "it is being moved"
	case s.groupType == "share":
		return "it is a share group, which commits no offsets. Use kafka-share-groups to see its progress"
	case s.isAtBroker && j.Node.Watcher() == nil:
		return "the broker owns it, and watch.enable is false"
	case j.Snapshot == nil:
		return "kcoord is still computing the lag"
	case s.isAtBroker && j.Snapshot.BrokerUnknown != nil:
		return j.Snapshot.BrokerUnknown.Error()
	case !s.isAtBroker && j.Snapshot.GroupsUnknown != nil:
		return j.Snapshot.GroupsUnknown.Error()
	case s.isAtBroker && !j.Node.Watcher().IsCurrent(s.id): // the broker lists a group for a while after its last offset has gone
		return "kcoord sees neither offsets nor members of it. If its offsets were deleted, kcoord groups restore brings them back"
	}
	return "kcoord has not computed its lag yet"
}

// Complete sets the lag and the findings of a group whose owner, move and mirror's state are set.
func (j Judge) Complete(l *adminpb.ListedGroup) {
	s := subjectOf(l)
	g, isFound := j.find(&s)
	if isFound {
		setLag(l, &g)
	}
	f, at := j.facts(&s, &g, isFound)
	for _, found := range diagnosis.Diagnose(&f, at) {
		text, command := diagnosis.Explain(&f, found.Kind, at)
		m := &adminpb.Finding{Kind: string(found.Kind), Severe: found.Kind.IsSevere(), Text: validText(text), Command: command}
		if !found.Since.IsZero() {
			m.SinceMs = new(found.Since.UnixMilli())
		}
		l.Findings = append(l.Findings, m)
	}
}

// setLag copies the lag of a group to its message.
func setLag(l *adminpb.ListedGroup, g *lag.Group) {
	if records, isKnown := g.Lag(); isKnown {
		l.Lag = &records
	}
	if change, isKnown := g.Change(); isKnown {
		l.LagChange = &change
	}
	l.LagSeconds, l.UncommittedPartitions = g.Seconds(), int32(g.Uncommitted)
	l.LostRecords, l.UnknownPartitions = IfAny(g.Lost()), IfAny(int32(g.BeyondEnd+g.WithoutEnd+g.WithoutAge))
}
