package scenario

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	add("quorum/describe", func(r *Run) {
		q := r.startQuorum(3)
		n := q.startObserver("N")
		q.awaitObserver(n)
		for _, m := range []*node{q.leader, q.followers[0], n} {
			for v := range int16(3) {
				q.describe(v, m)
			}
		}
		q.advanceLog(q.leader, q.followers[0])
	})

	// Requests for anything other than partition 0 of __cluster_metadata.
	add("quorum/describe-other", func(r *Run) {
		q := r.startQuorum(1)
		describe := func(topics map[string][]int32) {
			req := kmsg.NewPtrDescribeQuorumRequest()
			for _, name := range []string{"__cluster_metadata", "other"} {
				parts, ok := topics[name]
				if !ok {
					continue
				}
				t := kmsg.NewDescribeQuorumRequestTopic()
				t.Topic = name
				for _, p := range parts {
					t.Partitions = append(t.Partitions, kmsg.DescribeQuorumRequestTopicPartition{Partition: p})
				}
				req.Topics = append(req.Topics, t)
			}
			Do[*kmsg.DescribeQuorumResponse](q.conn(q.leader), 2, req)
		}
		describe(nil)
		describe(map[string][]int32{"__cluster_metadata": nil})
		describe(map[string][]int32{"__cluster_metadata": {1}})
		describe(map[string][]int32{"__cluster_metadata": {0, 1}})
		describe(map[string][]int32{"other": {0}})
		describe(map[string][]int32{"other": {0}, "__cluster_metadata": {0}})
	})

	// Kafka's tools send these requests first.
	add("quorum/find-leader", func(r *Run) {
		q := r.startQuorum(3)
		n := q.startObserver("N")
		q.awaitObserver(n)
		r.UntilStarted("all know N", func() bool {
			return !slices.ContainsFunc(q.nodes, func(m *node) bool { return len(q.describeCluster(1, m, 2).Brokers) != 4 })
		})
		for _, m := range []*node{q.leader, q.followers[0], n} {
			q.describeCluster(1, m, 2)
			q.noteFeatures(m)
		}
		q.describeCluster(0, q.leader, 1)
		q.describeCluster(1, q.leader, 1)
		q.describeCluster(2, q.leader, 2)
		q.describeCluster(1, q.leader, 3)
	})

	add("quorum/add", func(r *Run) {
		q := r.startQuorum(1)
		n := q.startObserver("N")
		q.awaitObserver(n)
		q.describe(2, q.leader)
		q.add(q.leader, q.addRequest(n))
		q.describe(2, q.leader)
		r.Note("again, with the same and with another directory id")
		q.add(q.leader, q.addRequest(n))
		again := q.addRequest(n)
		again.VoterDirectoryID = [16]byte{15: 7}
		q.add(q.leader, again)
		r.Note("the leader itself")
		q.add(q.leader, q.addRequest(q.leader))
		o := q.startObserver("O")
		q.awaitObserver(o)
		Do[*kmsg.AddRaftVoterResponse](q.conn(q.leader), 0, q.addRequest(o))
		q.describe(2, q.leader)
	})

	add("quorum/add-refused", func(r *Run) {
		q := r.startQuorum(3)
		l, a := q.leader, q.followers[0]
		n := q.startObserver("N")
		q.awaitObserver(n)
		r.Note("to a follower and an observer")
		q.add(a, q.addRequest(n))
		q.add(n, q.addRequest(n))
		r.Note("of another cluster, to the leader and a follower")
		req := q.addRequest(n)
		req.ClusterID = new("another")
		q.add(l, req)
		q.add(a, req)
		r.Note("no directory id")
		req = q.addRequest(n)
		req.VoterDirectoryID = [16]byte{}
		q.add(l, req)
		r.Note("a negative id")
		req = q.addRequest(n)
		req.VoterID = -1
		q.add(l, req)
		r.Note("no listeners, and one that controllers do not use")
		req = q.addRequest(n)
		req.Listeners = nil
		q.add(l, req)
		req = q.addRequest(n)
		req.Listeners[0].Name = "OTHER"
		q.add(l, req)
		r.Note("no cluster id, which is fine")
		req = q.addRequest(n)
		req.ClusterID = nil
		q.add(l, req)
		q.until("N is a voter", func(s quorumState) bool { return containsNode(s.CurrentVoters, n) })
	})

	// A new voter must respond at its address, and must have caught up with its directory id.
	add("quorum/add-absent", func(r *Run) {
		q := r.startQuorum(1)
		n := q.startObserver("N")
		q.awaitObserver(n)
		r.Note("nobody listens at the address")
		req := q.addRequest(n)
		req.Listeners[0].Port = 1
		q.add(q.leader, req)
		r.Note("a directory id that never fetched")
		req = q.addRequest(n)
		req.VoterDirectoryID = [16]byte{15: 7}
		q.add(q.leader, req)
		r.Note("an id that never fetched, at an address that answers")
		req = q.addRequest(n)
		req.VoterID = 9
		q.add(q.leader, req)
		q.control("kill", n)
		q.add(q.leader, q.addRequest(n))
		q.describe(2, q.leader)
		q.control("start-node", n)
		q.awaitObserver(n)
		q.addUntilAccepted(q.leader, n)
	})

	// Both followers are paused, so the leader cannot commit a fourth voter.
	add("quorum/change-pending", func(r *Run) {
		q := r.startQuorum(3)
		n := q.startObserver("N")
		q.awaitObserver(n)
		q.control("pause", q.followers[0])
		q.control("pause", q.followers[1])
		first := q.conn(q.leader).Send(1, q.addRequest(n))
		first.NotePending(time.Second)
		r.Note("meanwhile, on another connection")
		c := r.ConnTo("other", q.leader.address())
		Do[*kmsg.AddRaftVoterResponse](c, 1, q.addRequest(n))
		Do[*kmsg.RemoveRaftVoterResponse](c, 0, q.removeRequest(q.followers[0]))
		Do[*kmsg.UpdateRaftVoterResponse](c, 0, q.updateRequest(q.followers[0]))
		Do[*kmsg.DescribeQuorumResponse](c, 2, describeQuorumRequest())
		q.control("resume", q.followers[0])
		q.control("resume", q.followers[1])
		Wait[*kmsg.AddRaftVoterResponse](first)
	})

	// With AckWhenCommitted=false, the leader responds as soon as it has written the new voters.
	add("quorum/add-unacknowledged", func(r *Run) {
		q := r.startQuorum(3)
		n := q.startObserver("N")
		q.awaitObserver(n)
		q.control("pause", q.followers[0])
		q.control("pause", q.followers[1])
		req := q.addRequest(n)
		req.AckWhenCommitted = false
		q.add(q.leader, req)
		q.describe(2, q.leader)
		r.Note("not committed, so no other change yet")
		q.remove(q.leader, q.removeRequest(n))
		q.control("resume", q.followers[0])
		q.control("resume", q.followers[1])
		q.until("the voters are committed", func(s quorumState) bool { return len(s.CurrentVoters) == 4 })
	})

	add("quorum/remove", func(r *Run) {
		q := r.startQuorum(3)
		l, a, b := q.leader, q.followers[0], q.followers[1]
		r.Note("to a follower")
		q.remove(b, q.removeRequest(a))
		r.Note("of another cluster")
		req := q.removeRequest(a)
		req.ClusterID = new("another")
		q.remove(l, req)
		r.Note("an unknown id, another directory id, none, a negative id")
		req = q.removeRequest(a)
		req.VoterID = 9
		q.remove(l, req)
		req = q.removeRequest(a)
		req.VoterDirectoryID = [16]byte{15: 7}
		q.remove(l, req)
		req = q.removeRequest(a)
		req.VoterDirectoryID = [16]byte{}
		q.remove(l, req)
		req = q.removeRequest(a)
		req.VoterID = -1
		q.remove(l, req)
		r.Note("a follower")
		q.remove(l, q.removeRequest(a))
		q.describe(2, l)
		q.remove(l, q.removeRequest(a))
		r.Note("it still runs, fetches and answers")
		q.awaitObserver(a)
		q.describe(2, l)
		q.describe(2, a)
		q.describeCluster(1, a, 2)
		r.Note("and may come back with its old disk")
		q.add(l, q.addRequest(a))
		q.describe(2, l)
	})

	add("quorum/remove-leader", func(r *Run) {
		q := r.startQuorum(3)
		l := q.leader
		q.remove(l, q.removeRequest(l))
		m, _ := q.awaitFailover()
		q.awaitObserver(l)
		q.describe(2, m)
		q.describe(2, l)
		q.add(l, q.addRequest(l))
		q.describeCluster(1, l, 2)
		q.addUntilAccepted(m, l)
		q.describe(2, m)
	})

	add("quorum/remove-last", func(r *Run) {
		q := r.startQuorum(1)
		q.remove(q.leader, q.removeRequest(q.leader))
		q.describe(2, q.leader)
		n := q.startObserver("N")
		q.awaitObserver(n)
		q.add(q.leader, q.addRequest(n))
		q.remove(q.leader, q.removeRequest(q.leader))
		r.UntilStarted("N leads", func() bool { m, _ := q.findLeader(); return m == n })
	})

	add("quorum/update", func(r *Run) {
		q := r.startQuorum(3)
		l, a, b := q.leader, q.followers[0], q.followers[1]
		n := q.startObserver("N")
		q.awaitObserver(n)
		r.Note("to a follower; of another cluster; from an earlier and a later epoch")
		q.update(b, q.updateRequest(a))
		req := q.updateRequest(a)
		req.ClusterID = new("another")
		q.update(l, req)
		req = q.updateRequest(a)
		req.CurrentLeaderEpoch--
		q.update(l, req)
		req = q.updateRequest(a)
		req.CurrentLeaderEpoch += 5
		q.update(l, req)
		r.Note("an observer; another directory id; none")
		q.update(l, q.updateRequest(n))
		req = q.updateRequest(a)
		req.VoterDirectoryID = [16]byte{15: 7}
		q.update(l, req)
		req = q.updateRequest(a)
		req.VoterDirectoryID = [16]byte{}
		q.update(l, req)
		r.Note("without a listener for controllers; versions 2 to 1; versions without 1")
		req = q.updateRequest(a)
		req.Listeners[0].Name = "OTHER"
		q.update(l, req)
		req = q.updateRequest(a)
		req.KRaftVersionFeature.MinSupportedVersion = 2
		q.update(l, req)
		req = q.updateRequest(a)
		req.KRaftVersionFeature.MaxSupportedVersion = 0
		q.update(l, req)
		r.Note("nothing new")
		q.update(l, q.updateRequest(a))
		r.Note("a further listener, which the voter takes back itself")
		q.control("pause", a)
		req = q.updateRequest(a)
		req.Listeners = append(req.Listeners, kmsg.UpdateRaftVoterRequestListener{Name: "MORE", Host: "127.0.0.2", Port: 7})
		q.until("no change is pending", func(quorumState) bool { return q.update(l, req) != kerr.RequestTimedOut.Code })
		q.describe(2, l)
		q.control("resume", a)
		r.UntilStarted("A has one listener again", func() bool {
			resp := Do[*kmsg.DescribeQuorumResponse](q.conn(l), 2, describeQuorumRequest())
			i := slices.IndexFunc(resp.Nodes, func(n kmsg.DescribeQuorumResponseNode) bool { return n.NodeID == a.id })
			return i >= 0 && len(resp.Nodes[i].Listeners) == 1
		})
	})

	add("quorum/leader-killed", func(r *Run) {
		q := r.startQuorum(3)
		l := q.leader
		q.control("kill", l)
		m, _ := q.awaitFailover()
		q.describe(2, m)
		q.describeCluster(1, m, 2)
		q.control("start-node", l)
		q.until("L has caught up", func(s quorumState) bool {
			return slices.ContainsFunc(s.CurrentVoters, func(v replica) bool { return v.ReplicaID == l.id && v.LastCaughtUpTimestamp > 0 })
		})
		q.describe(2, m)
		q.describe(2, l)
	})

	add("quorum/lost-disk", func(r *Run) {
		q := r.startQuorum(3)
		l, a := q.leader, q.followers[0]
		q.control("kill", a)
		old := q.removeRequest(a)
		q.replaceDisk(a)
		q.awaitObserver(a)
		q.describe(2, l)
		r.Note("the old voter must go first")
		q.add(l, q.addRequest(a))
		q.remove(l, old)
		q.describe(2, l)
		q.addUntilAccepted(l, a)
		q.describe(2, l)
	})

	add("quorum/auto-join", func(r *Run) {
		q := r.startQuorum(1)
		n := q.startObserver("N", "auto-join")
		q.until("N is a voter", func(s quorumState) bool { return containsNode(s.CurrentVoters, n) })
		q.describe(2, q.leader)
		r.Note("a removed one comes back")
		r.UntilStarted("N is removed", func() bool { return q.remove(q.leader, q.removeRequest(n)) == 0 })
		q.until("N is a voter", func(s quorumState) bool { return containsNode(s.CurrentVoters, n) })
	})

	add("quorum/static", func(r *Run) {
		q := r.startQuorum(3, "static")
		l, a := q.leader, q.followers[0]
		q.describe(2, l)
		q.describeCluster(1, l, 2)
		q.noteFeatures(l)
		q.add(l, q.addRequest(&node{id: 9, host: "127.0.0.1", port: 9, disk: [16]byte{15: 7}}))
		q.remove(l, q.removeRequest(a))
		q.remove(a, q.removeRequest(a))
		q.update(l, q.updateRequest(a))
		q.describe(2, l)
	})
}
