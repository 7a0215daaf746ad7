package watcher

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/panics"
)

// In two cases, the watcher must ask the coordinator which topics a group reads. First, a streams group's records name only
// tasks. Their topics follow from the topology, which the watcher does not store. Second, release 0.4.0 stored members without
// their subscription patterns.

const (
	// maxDescribed is the number of groups whose descriptions are applied together.
	maxDescribed = 20
	// describePause is the back-off after a failed request.
	describePause = 5 * time.Second
	// deniedPause is the back-off after a broker has denied a request for lack of a right. It is long, because brokers log each
	// denial.
	deniedPause = time.Minute
)

// describer asks the brokers' coordinators which topics a group reads, for the groups whose records do not show that. It sends
// its requests on other goroutines, so that a slow coordinator does not delay the reading of the log.
type describer struct {
	undescribed   map[string]bool // the groups that are queued for a description
	descriptions  chan []description
	isDescribing  bool            // requests are in flight; their results arrive in descriptions
	describeAt    time.Time       // the end of the back-off after a failure
	denied        map[string]bool // the groups that return to the queue at retryDeniedAt
	retryDeniedAt time.Time
}

// description is a coordinator's answer about the members of a group.
type description struct {
	group   string
	members []cluster.Member
	err     error
}

func newDescriber() describer {
	return describer{undescribed: map[string]bool{}, denied: map[string]bool{}, descriptions: make(chan []description, 1)}
}

// noteMembers queues a group whose members were loaded or have changed, if it needs a description.
func (d *describer) noteMembers(g *group) {
	if g.needsDescription() {
		d.undescribed[g.id] = true
	}
}

func (g *group) needsDescription() bool {
	switch {
	case g.partition == polled, len(g.members) == 0:
		return false
	case g.kind == consumerKind:
		return slices.ContainsFunc(g.members, (*member).lacksSubscription)
	}
	return g.kind == streamsKind
}

// describeIfDue asks the coordinators to describe some of the queued groups. A group that changes during the request is queued
// again.
func (s *session) describeIfDue(ctx context.Context, requests *sync.WaitGroup) {
	if s.isDescribing || time.Now().Before(s.describeAt) {
		return
	}
	if len(s.denied) > 0 && !time.Now().Before(s.retryDeniedAt) {
		maps.Copy(s.undescribed, s.denied)
		clear(s.denied)
	}
	var all []description
	for id := range s.undescribed {
		delete(s.undescribed, id)
		if g := s.find(id); g != nil && g.needsDescription() {
			all = append(all, description{group: id})
		}
		if len(all) == maxDescribed {
			break
		}
	}
	if len(all) == 0 {
		return
	}
	s.isDescribing = true
	requests.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		var each sync.WaitGroup
		for i := range all {
			each.Go(func() { all[i].ask(ctx, s.o.Brokers) })
		}
		each.Wait()
		s.descriptions <- all
	})
}

func (d *description) ask(ctx context.Context, b cluster.Brokers) {
	d.err = panics.Try(func() error {
		found, err := cluster.DescribeGroup(ctx, b, d.group)
		d.members = found.Membership().Members
		return err
	})
}

// applyDescriptions adds the details from the coordinators' answers to the members that the watcher already knows. It neither
// adds nor removes members, because only the log's records do that.
func (s *session) applyDescriptions(all []description) {
	s.isDescribing = false
	for _, d := range all {
		g := s.find(d.group)
		switch {
		case g == nil || !g.needsDescription():
		case d.err == nil:
			s.locked(func() { g.completeMembers(d.members) })
		case errors.Is(d.err, kerr.GroupIDNotFound): // the log will show the group's deletion
		case errors.Is(d.err, kerr.GroupAuthorizationFailed), errors.Is(d.err, kerr.TopicAuthorizationFailed):
			if len(s.denied) == 0 {
				s.retryDeniedAt = time.Now().Add(deniedPause)
			}
			s.denied[d.group] = true
			s.locked(g.forgetTasks)
		default:
			s.undescribed[d.group] = true
			s.describeAt = time.Now().Add(describePause)
		}
	}
}

// forgetTasks drops the previous description of a streams group, which a rebalance may have superseded.
func (g *group) forgetTasks() {
	if g.kind == streamsKind {
		for _, m := range g.members {
			m.topics, m.assigned = nil, nil
		}
	}
}

func (g *group) completeMembers(described []cluster.Member) {
	for _, from := range described {
		i, isMember := g.searchMember(from.ID)
		switch {
		case !isMember:
		case g.kind == streamsKind:
			g.members[i].setReads(from.Reads)
		case g.members[i].lacksSubscription():
			g.members[i].pattern = from.Reads.Pattern
		}
	}
	g.isStale, g.isDirty = true, true
}
