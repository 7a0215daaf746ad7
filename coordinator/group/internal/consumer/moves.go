package consumer

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/groupmeta"
)

// Obstacle returns why kcoord cannot take over a group that was loaded from a broker's records, or "" if it can. The function
// checkSession returns why a classic member's session timeout is not allowed, or "".
func (g *Group) Obstacle(checkSession func(member string, timeout time.Duration) string) string {
	cfg := &g.s.Config
	switch {
	case !cfg.Enabled:
		return "kcoord's finalized versions cannot store a consumer group: see kcoord versions"
	case !g.Empty() && g.catalog() == nil:
		return "kcoord does not know its topics yet: try again"
	case len(g.members) > cfg.MaxSize:
		return fmt.Sprintf("it has %d members: raise group.consumer.max.size", len(g.members))
	case g.classics > 0 && cfg.Migration == MigrateDisabled:
		return "it has classic members, which group.consumer.migration.policy does not allow"
	}
	for _, mb := range g.sorted() {
		if name := mb.info.ServerAssignor; name.Valid && !slices.Contains(cfg.Assignors, name.String) {
			return fmt.Sprintf("member %q uses the assignor %q, but group.consumer.assignors is %s", mb.id, name.String, strings.Join(cfg.Assignors, ","))
		}
		if mb.isClassic() {
			if obstacle := checkSession(mb.id, millis(mb.info.ClassicMemberMetadata.SessionTimeoutMs)); obstacle != "" {
				return obstacle
			}
		}
	}
	return ""
}

// Needs returns the assignors and the classic session timeouts that the members use. Another coordinator must allow them to take
// over the group.
func (g *Group) Needs() (n kind.Needs) {
	for _, mb := range g.sorted() {
		if name := mb.info.ServerAssignor; name.Valid {
			n.Assignors = append(n.Assignors, name.String)
		}
		if mb.isClassic() {
			n.ClassicSessions = append(n.ClassicSessions, millis(mb.info.ClassicMemberMetadata.SessionTimeoutMs))
		}
	}
	return n
}

// Arrive writes the records of a group that kcoord takes over from a broker. The broker computes its hash of the subscribed
// topics differently, and a changed hash would start a rebalance. So Arrive stores kcoord's hash if the target assignment matches
// the current topics.
func (g *Group) Arrive(records *state.Group) {
	records.Others(func(r state.Record) {
		if r.Type() != groupmeta.TypeConsumerGroupPartitionMetadata { // the hash of the topics has replaced this record type
			r.Offset = state.Offset{Committed: g.s.Now}
			g.s.Out.Record(r)
		}
	})
	g.s.Wrote, g.metaWritten = true, g.s.Now
	if cat := g.catalog(); cat != nil && g.coversTopics(cat) {
		g.putEpoch(g.meta.Epoch, g.topicsHash(cat))
	}
	g.scan.isDone = false // the next heartbeat compares the hashes
	g.finish()
}

// coversTopics reports whether the target assignment consists of all partitions of the subscribed topics.
func (g *Group) coversTopics(cat *Catalog) bool {
	targets := map[partition]bool{}
	for _, mb := range g.members {
		for _, h := range holdingsOf(mb.target) {
			if !g.wants(cat, mb, h.partition) {
				return false
			}
			targets[h.partition] = true
		}
	}
	g.topicsHash(cat)
	return len(targets) == g.scan.partitions
}

// Holder returns the epoch of a member, and its protocol if it is a classic member. If the member does not exist or is fenced, it
// returns an error code instead.
func (g *Group) Holder(id string, instance *string) (generation int32, protocol string, code int16) {
	mb, failure := g.find(id, instance)
	if failure != nil {
		return 0, "", failure.Code
	}
	if mb.isClassic() {
		protocol = protocolsOf(&mb.info)[0].Name
	}
	return mb.epoch, protocol, none
}

// Drain handles a heartbeat while kcoord gives the group back to the broker. The member gets an empty assignment, and is removed
// when it has given up its partitions. Its epoch does not change, so it can commit until then.
func (g *Group) Drain(r Heartbeat) (*Reply, *Failure) {
	mb, failure := g.find(r.MemberID, r.InstanceID)
	if failure != nil {
		return nil, failure
	}
	if r.IsReadOnly {
		g.renewSession(mb)
		return nil, &Failure{Code: coordinatorLoadInProgress}
	}
	if r.MemberEpoch > 0 && len(mb.assigned)+len(mb.revoking) > 0 && claims(r.Topics).mayInclude(func(partition) bool { return true }) {
		g.useSettings(r.Settings)
		g.renewSession(mb)
		mb.isMisled = true
		reply := r.reply(mb.id, mb.epoch)
		reply.HeartbeatIntervalMillis = int32(g.effective().HeartbeatInterval.Milliseconds())
		reply.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
		return reply, nil
	}
	g.remove(kind.MemberLeft, new(kind.GivenBack), mb)
	switch {
	case r.Joins():
		return nil, &Failure{Code: coordinatorLoadInProgress}
	case r.MemberEpoch < 0:
		return r.reply(r.MemberID, r.MemberEpoch), nil
	}
	return nil, fail(fencedMemberEpoch, "The group moves to another coordinator. The member must rejoin.")
}

// RemoveAbsent removes the static members that have left temporarily. Such members still own partitions, but do not read them.
func (g *Group) RemoveAbsent() {
	absent := slices.DeleteFunc(g.sorted(), func(mb *member) bool { return mb.epoch != staticLeaveEpoch })
	if len(absent) > 0 {
		g.remove(kind.MemberLeft, new(kind.GivenBack), absent...)
	}
}
