package consumer

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/internal/assignor"
	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
)

const (
	// maxInlineWork is the size of the largest assignment that the group computes itself, without a Job. The size is the sum of
	// the numbers of members, subscriptions and partitions.
	maxInlineWork = 4096
	// jobTimeout is the time after which a Job is repeated, because it may be lost.
	jobTimeout = 30 * time.Second
)

// Job is an effect that asks the caller to compute an assignment that is too large to compute under the shard's lock.
type Job struct {
	Group string
	input *snapshot
}

// Result is the result of a Job.
type Result struct {
	Group   string
	input   *snapshot
	targets []assignor.Assignment // in the order of the snapshot's members
}

// Entity returns the group's id.
func (r Result) Entity() (string, bool) { return r.Group, true }

// snapshot is the input of an assignment. It shares no memory that the group changes.
type snapshot struct {
	group    *Group // only used to check that a Result belongs to this Group
	epoch    int32
	began    time.Time
	assignor string
	catalog  *Catalog
	members  []subscriber
}

type subscriber struct {
	member         *member // Job.Run must not use this pointer, because Run does not hold the shard's lock
	id, instance   string
	names, matches []string
	regex          string
	target         assignor.Assignment
}

// assignorName returns the assignor that most members prefer. If several have the same number of votes, it returns the
// first one in the settings.
func (g *Group) assignorName() (best string) {
	for i, name := range g.s.Config.Assignors {
		if i == 0 || g.assignors[name] > g.assignors[best] {
			best = name
		}
	}
	return best
}

// updateTarget computes the target assignment if it is out of date. If the assignment is large, updateTarget emits a Job to
// compute it instead.
func (g *Group) updateTarget(cat *Catalog) {
	g.noticeTopics(cat)
	if g.isIncomplete {
		g.raiseEpoch(cat, kind.ProtocolChanged, nil)
	}
	switch {
	case g.State() != assigning || cat == nil:
		return
	case g.isRecent(time.UnixMilli(g.target.AssignmentTimestamp), g.effective().AssignmentInterval):
		return
	case g.job != nil && g.isRecent(g.job.began, jobTimeout):
		return
	}
	g.job = &snapshot{group: g, epoch: g.meta.Epoch, began: g.s.Now, assignor: g.assignorName(), catalog: cat}
	g.job.members = make([]subscriber, 0, len(g.members))
	g.topicsHash(cat)
	work := len(g.members) + g.names + g.scan.partitions
	for _, mb := range g.members {
		matches := g.resolved[mb.regex()]
		work += len(matches)
		g.job.members = append(g.job.members, subscriber{mb, mb.id, mb.info.InstanceID.String, mb.info.SubscribedTopicNames, matches, mb.regex(), mb.target})
	}
	if job := (Job{g.id, g.job}); work > maxInlineWork {
		g.s.Out.Effect(job)
	} else {
		g.storeTarget(job.Run())
	}
}

// Run computes the assignment. It may run on any goroutine, but only once.
func (j Job) Run() Result {
	in := j.input
	slices.SortFunc(in.members, func(a, b subscriber) int { return strings.Compare(a.id, b.id) })
	spec := assignor.Spec{Members: make([]assignor.Member, len(in.members)), Partitions: map[assignor.TopicID]int32{}}
	shared := map[string][]assignor.TopicID{} // topic ids by subscription; the assignors are faster if members share a list
	var key []byte
	for i, m := range in.members {
		key = m.appendSubscription(key[:0])
		topics, isKnown := shared[string(key)]
		if !isKnown {
			topics = in.topicsOf(m, spec.Partitions)
			shared[string(key)] = topics
		}
		spec.Members[i] = assignor.Member{ID: m.id, InstanceID: m.instance, Topics: topics, Target: m.target}
	}
	assign := assignor.Uniform
	if in.assignor == "range" {
		assign = assignor.Range
	}
	byID, result := assign(spec), Result{j.Group, in, make([]assignor.Assignment, len(in.members))}
	for i, m := range in.members {
		result.targets[i] = byID[m.id]
	}
	return result
}

// appendSubscription appends an encoding of the member's subscription. Different subscriptions get different bytes, because UTF-8
// never contains the separator 0xff.
func (m subscriber) appendSubscription(b []byte) []byte {
	b = append(b, m.regex...)
	for _, name := range m.names {
		b = append(append(b, 0xff), name...)
	}
	return b
}

// topicsOf returns the ids of the existing topics that a member subscribes to. It also stores the partition count of each topic
// in the map partitions.
func (in *snapshot) topicsOf(m subscriber, partitions map[assignor.TopicID]int32) (ids []assignor.TopicID) {
	names := m.names
	if len(m.matches) > 0 {
		names = sortedSet(slices.Concat(m.names, m.matches))
	}
	for _, name := range names {
		if t, exists := in.catalog.ByName(name); exists {
			ids, partitions[t.ID] = append(ids, t.ID), t.Partitions
		}
	}
	return ids
}

// Assigned stores the result of a Job, unless the group already has a target assignment of that epoch or a later one. It accepts
// the result even if the Job has timed out and was repeated. Otherwise a group would never get an assignment while each Job takes
// longer than jobTimeout.
func (g *Group) Assigned(r Result) {
	if r.input != nil && r.input.group == g && r.input.epoch > g.target.AssignmentEpoch {
		g.storeTarget(r)
		g.finish()
	}
}

// storeTarget writes the target assignments in r for the members whose target has changed. It uses r even if the group epoch has
// grown while r was being computed. Otherwise a group that keeps changing would never get an assignment.
func (g *Group) storeTarget(r Result) {
	for i, target := range r.targets {
		mb := r.input.members[i].member
		if g.members[mb.id] == mb && (!mb.hasTarget || !maps.EqualFunc(mb.target, target, slices.Equal)) {
			g.putTarget(mb, target)
		}
	}
	g.putTargetEpoch(r.input.epoch, g.s.Now.UnixMilli())
	g.job = nil
}
