package scenario

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	add("consumer/migration-there-and-back", func(r *Run) {
		g := r.newCalmGroup()
		k, m := g.stableClassic("k"), g.consumer("m1", "")
		k.commit(5)
		m.join(g.t.name)
		m.c.describeConsumerGroups(1, g.id)
		m.c.describeGroups(6, g.id)
		k.heartbeat()
		awaitSync(k.sync())
		k.commit(6)
		r.Note("k is cooperative: it first learns what to revoke")
		g.rejoin(k, 0, 1, 2, 3)
		m.ack()
		k.heartbeat()
		g.rejoin(k, 0, 1)
		k.heartbeat()
		m.ack()
		g.note()
		m.c.noteGroupTypes("all", nil, nil)
		r.Note("the last member of the new protocol leaves")
		m.leave(-1)
		g.note()
		m.c.describeGroups(6, g.id)
		k.heartbeat()
		k.awaitJoin(k.join())
		g.assignAll(k, nil)
		m.c.fetchAllOffsets(g.id, false)
	})

	add("consumer/migration-of-empty-groups", func(r *Run) {
		g := r.newCalmGroup()
		k, m := g.stableClassic("k"), g.consumer("m1", "")
		k.c.leaveGroup(5, g.id, k.leaver())
		m.epoch = 1
		m.ping()
		m.join(g.t.name)
		m.leave(-1)
		k.heartbeat()
		awaitSync(k.sync())
		k.c.leaveGroup(5, g.id, k.leaver())
		k = k.restarted("k2")
		k.awaitJoin(k.join())
		g.note()
		m.c.fetchAllOffsets(g.id, false)
	})

	add("consumer/migration-refused", func(r *Run) {
		g := r.newCalmGroup()
		m := g.consumer("m1", "")
		try := func(why string, k *classicMember, userData []byte) {
			r.Note("%s", why)
			r.Quiet(func() {
				k.awaitJoin(k.join())
				g.assignAll(k, userData)
			})
			m.join(g.t.name)
			k.heartbeat()
			r.Quiet(func() { k.c.leaveGroup(5, g.id, k.leaver()) })
		}
		connect, malformed := g.classic("connect"), g.classic("malformed")
		connect.Type, malformed.metadata = "connect", []byte{0}
		try("another protocol type", connect, nil)
		try("a malformed subscription", malformed, nil)
		try("an assignment with user data", g.classic("custom"), []byte("state"))
		try("empty user data is fine", g.classic("plain"), []byte{})
	})

	add("consumer/migration-during-a-rebalance", func(r *Run) {
		g := r.newCalmGroup()
		k1, k2, m := g.stableClassic("k1"), g.classic("k2"), g.consumer("m1", "")
		parked := k2.join()
		r.awaitRebalance(g.id)
		m.join(g.t.name)
		k2.Member = awaitJoinAs(parked, "k2").MemberID
		g.note()
		g.rejoin(k2)
		k1.heartbeat()
		g.rejoin(k1)
		k2.heartbeat()
		g.rejoin(k2)
		m.ack()
		g.note()
	})

	add("consumer/migration-of-a-static-member", func(r *Run) {
		g := r.newCalmGroup()
		k, m := g.stableClassic("i1"), g.consumer("m1", "i1")
		r.Note("a classic member need not leave before it is replaced")
		m.join(g.t.name)
		k.heartbeat()
		g.note()
		m.leave(-2)
		k = k.restarted("again")
		k.awaitJoin(k.join()) // after this, only kcoord rebalances: see the comment of package coordinator/group
	})

	add("consumer/migration-with-another-subscription", func(r *Run) {
		g := r.newCalmGroup()
		m, k := g.consumer("m1", "i1"), g.classic("i1")
		m.join(r.ID("other"))
		m.leave(-2)
		k.awaitJoin(k.join())
		awaitSync(k.sync())
		k.heartbeat()
		k.awaitJoin(k.join())
	})

	add("consumer/classic-member-joins", func(r *Run) {
		g := r.newCalmGroup()
		m := g.consumer("m1", "")
		m.join([]string{}...)
		k := g.classic("k")
		k.Instance = ""
		k.awaitJoin(k.joinWithID())
		for _, edit := range []func(*kmsg.SyncGroupRequest){
			func(req *kmsg.SyncGroupRequest) { req.Generation++ },
			func(req *kmsg.SyncGroupRequest) { req.MemberID = m.id },
			func(req *kmsg.SyncGroupRequest) { req.InstanceID = new("i9") },
			func(req *kmsg.SyncGroupRequest) { req.Protocol = new("other") },
			func(req *kmsg.SyncGroupRequest) { req.Protocol, req.ProtocolType = nil, nil },
		} {
			req := k.syncRequest()
			edit(req)
			awaitSync(k.c.Send(5, req))
		}
		k.c.heartbeat(4, g.id, m.id, "", m.epoch)
		k.c.heartbeat(4, g.id, k.Member, "", k.generation-1)
		for _, generation := range []int32{k.generation - 1, k.generation, k.generation + 1} {
			k.c.commitOffset(8, g.id, k.Member, generation, g.t.name, 0, 1)
			k.c.fetchAsMember(9, g.id, &k.Member, generation, g.t, 0)
		}
		connect, other, malformed := g.classic("connect"), g.classic("other"), g.classic("malformed")
		connect.Type, other.Protocols, malformed.metadata = "connect", []string{"sticky"}, []byte{0}
		for _, refused := range []*classicMember{connect, other, malformed} {
			refused.awaitJoin(refused.join())
		}
		r.Note("LeaveGroup removes members of both protocols")
		k.c.leaveGroup(5, g.id, k.leaver(), leaver{member: m.id}, leaver{member: "nobody"}, leaver{instance: "i9"})
		g.note()
	})

	add("consumer/classic-member-timeouts", func(r *Run) {
		g := r.newCalmGroup()
		m := g.consumer("m1", "")
		m.join([]string{}...)
		r.Note("k1 does not sync")
		k1, k2, k3 := g.classic("k1"), g.classic("k2"), g.classic("k3")
		k1.Rebalance, k2.Session, k3.Rebalance = 200*time.Millisecond, time.Second, time.Second
		k1.awaitJoin(k1.join())
		g.awaitMembers(1)
		r.Note("k2 sends no heartbeat")
		g.rejoin(k2)
		g.awaitMembers(1)
		r.Note("k3 does not join again")
		g.rejoin(k3)
		m.subscribe(g.t.name)
		k3.heartbeat()
		g.awaitMembers(1)
		g.note()
	})

	add("consumer/migration-after-a-session-timeout", func(r *Run) {
		g := r.newCalmGroup("consumer.session.timeout.ms=600")
		k := g.stableClassic("k")
		g.consumer("m1", "").join(g.t.name)
		r.awaitGroupState(g.id, "PreparingRebalance", 1)
		k.heartbeat()
		k.awaitJoin(k.join())
	})

	add("crash/consumer-group-in-a-rebalance", func(r *Run) {
		g := r.newCalmGroup()
		k, m1, m2 := g.stableClassic("k"), g.consumer("m1", ""), g.consumer("m2", "s2")
		m1.join(g.t.name)
		g.rejoin(k)
		m1.ack()
		m2.join(g.t.name)
		m2.leave(-2)
		m1.ping()
		g.note()
		r.Restart(g.id)
		reconnectMembers(k)
		reconnectConsumers(m1, m2)
		g.note()
		m1.commit(9, 1, g.t, 2, 1)
		m1.commit(9, m1.epoch, g.t, 2, 2)
		m1.ack()
		k.heartbeat()
		g.rejoin(k)
		m2.join(g.t.name)
		m1.leave(-1)
		m2.leave(-1)
		r.Restart(g.id)
		reconnectMembers(k)
		g.note()
		k.heartbeat()
	})
}

// classic returns a classic member that subscribes to the group's topic and has not joined yet. It is static, so that
// the range assignor orders it predictably.
func (g calmGroup) classic(instance string) *classicMember {
	m := g.r.newClassicMember(g.id, instance, joinOptions{Instance: instance})
	m.metadata = g.subscription()
	return m
}

// subscription returns the metadata of a classic member that owns some partitions.
func (g calmGroup) subscription(owned ...int32) []byte {
	md := kmsg.NewConsumerMemberMetadata()
	md.Version, md.Topics = 1, []string{g.t.name}
	if owned != nil {
		md.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: g.t.name, Partitions: owned}}
	}
	return md.AppendTo(nil)
}

// assignAll makes a classic leader assign all partitions to itself. The user data may be nil.
func (g calmGroup) assignAll(m *classicMember, userData []byte) {
	a := kmsg.ConsumerMemberAssignment{
		Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: g.t.name, Partitions: []int32{0, 1, 2, 3}}}, UserData: userData,
	}
	req := m.syncRequest()
	addAssignment(req, m.Member, string(a.AppendTo(nil)))
	awaitSync(m.c.Send(5, req))
}

// stableClassic returns the only member of a stable classic group. It owns all partitions in generation 1.
func (g calmGroup) stableClassic(instance string) *classicMember {
	m := g.classic(instance)
	g.r.Quiet(func() {
		m.awaitJoin(m.join())
		g.assignAll(m, nil)
	})
	g.r.Note("%s owns all partitions of a classic group", instance)
	return m
}

// rejoin makes a classic member of a consumer group join and sync. It still owns some partitions.
func (g calmGroup) rejoin(m *classicMember, owned ...int32) {
	m.metadata = g.subscription(owned...)
	m.awaitJoin(m.join())
	awaitSync(m.sync())
}
