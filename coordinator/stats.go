package coordinator

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
)

// Stats are the numbers behind a node's metrics.
type Stats struct {
	Groups    group.Census
	Counters  group.Counters // totals since the node was opened, except Quarantined, which is a gauge
	Open      int            // open shards
	Shards    int
	Loads     LoadTimes
	Idle      int64 // memory of idle groups and transactional ids, in bytes
	IdleLimit int64 // Options.IdleMemory
	Misses    int64 // groups and transactional ids that were read from the log
	Evictions int64 // groups and transactional ids that were evicted after a request had used them
	Resident  int   // groups and offsets in memory
	Gated     int   // replies that wait until their records are durable
	Parked    int   // requests that wait for other members or a timer

	RevocationWait time.Duration // the longest time that a consumer group has been waiting for a member to revoke partitions
	Assignments    LoadTimes     // the large assignments, which are computed outside the shards
}

// LoadTimes summarizes durations, such as how long shards took to open.
type LoadTimes struct {
	Count    int
	Sum, Max time.Duration
}

func (t *LoadTimes) add(took time.Duration) {
	t.Count++
	t.Sum += took
	t.Max = max(t.Max, took)
}

// groupTally adds up the counters of all machines that a shard has had. The shard's lock guards it.
type groupTally struct {
	earlier group.Counters // the sum of the counters of the shard's earlier machines
	machine *group.Machine // the shard's latest machine
	loads   LoadTimes
}

func (t *groupTally) begin(m *group.Machine) {
	t.earlier = t.total()
	t.earlier.Quarantined = 0 // the new machine finds the quarantined groups again
	t.machine = m
}

func (t *groupTally) total() group.Counters {
	if t.machine == nil {
		return t.earlier
	}
	return addGroups(t.earlier, t.machine.Counters())
}

func (t *groupTally) opened(took time.Duration) {
	t.loads.add(took)
}

func addGroups(a, b group.Counters) group.Counters {
	return group.Counters{
		Rebalances: a.Rebalances + b.Rebalances, ConsumerRebalances: a.ConsumerRebalances + b.ConsumerRebalances, Evicted: a.Evicted + b.Evicted,
		OffsetCommits: a.OffsetCommits + b.OffsetCommits, OffsetsExpired: a.OffsetsExpired + b.OffsetsExpired,
		OffsetsDeleted: a.OffsetsDeleted + b.OffsetsDeleted, GroupsExpired: a.GroupsExpired + b.GroupsExpired,
		GroupsDeleted: a.GroupsDeleted + b.GroupsDeleted, Quarantined: a.Quarantined + b.Quarantined,
	}
}

// Stats collects statistics from one shard at a time. It does not open any shard.
func (n *Node) Stats() Stats {
	s := Stats{Groups: group.Census{}, Shards: len(n.groups), Assignments: n.assignments.times()}
	s.Idle, s.IdleLimit, s.Misses, s.Evictions = n.memory.Used(), n.o.IdleMemory, n.memory.Misses(), n.memory.Evictions()
	for i, sh := range n.groups {
		t := &n.groupTallies[i]
		sh.Look(func(m shards.GroupMachine) {
			s.Counters = addGroups(s.Counters, t.total())
			s.Loads.Count += t.loads.Count
			s.Loads.Sum += t.loads.Sum
			s.Loads.Max = max(s.Loads.Max, t.loads.Max)
			if m != nil {
				s.Open++
				t.machine.Census(s.Groups)
				s.Resident += t.machine.Resident()
				if since := t.machine.RevokingSince(); !since.IsZero() {
					s.RevocationWait = max(s.RevocationWait, time.Since(since))
				}
			}
		})
		gated, parked := sh.Waiting()
		s.Gated += gated
		s.Parked += parked
	}
	return s
}

// OpenedAt returns when Open was called. In a quorum, that is when this node's term as the leader began.
func (n *Node) OpenedAt() time.Time { return n.openedAt }

// Opened returns how many group shards were opened at least once, and the number of all group shards. It visits the transaction
// shards too, so it blocks while a shard of either kind hangs.
func (n *Node) Opened() (opened, all int) {
	for _, sh := range n.txns {
		sh.Look(func(shards.TxnMachine) {})
	}
	for i, sh := range n.groups {
		sh.Look(func(shards.GroupMachine) {
			if n.groupTallies[i].loads.Count > 0 {
				opened++
			}
		})
	}
	return opened, len(n.groups)
}
