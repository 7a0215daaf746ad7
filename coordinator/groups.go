package coordinator

import (
	"crypto/rand"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/extras/historystore"
	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

// newGroupShard returns the i-th shard of groups.
func (n *Node) newGroupShard(i int) shards.Group {
	codec := &state.Codec{Unreadable: n.unreadableGroups.add, Versions: n.Versions.Finalized().Writes()}
	n.groupCodecs[i] = codec
	isMoving := func(id string) bool {
		m := n.groupTallies[i].machine
		return m.Exists(id) && !m.Owns(id)
	}
	countMembers, checkRoom := n.members.counter(), room.For[group.Request](n.o.Space, isMoving)
	return shard.New(shard.Options[group.Request, state.Record, group.Response, group.Effect]{
		ID:      storage.ShardID(i),
		Backend: n.o.Backend,
		Codec:   n.topics.Codec(codec),
		New: func() shards.GroupMachine {
			m := group.New(n.groupConfigOf(i), n.groupEnv())
			n.groupTallies[i].begin(m)
			n.memberChecks.isLoaded[i].Store(false)
			return m
		},
		Now:       n.calendar.Now,
		Monotonic: n.clock.monotonic,
		Check:     func(req group.Request) error { return checkRoom(withoutSender(req)) },
		Effect:    n.groupEffect,
		Timer:     func(at time.Time) { n.clock.set(i, at) },
		Memory:    n.memory,
		Stepped: func(m shards.GroupMachine) {
			open, _ := m.(*group.Machine)
			n.watched[i].stepped(open)
			countMembers(open)
		},
		Opened: func(took time.Duration) {
			n.groupTallies[i].opened(took)
			wait.Signal(n.opened)
		},
		Failed: func(err error) {
			n.o.Log.Error().Err(err).Msg("a shard failed; clients of its groups must try again")
		},
	})
}

func (n *Node) groupEnv() group.Env {
	return group.Env{
		Rand:             rand.Reader,
		MemberBytes:      n.members.total,
		Catalog:          n.o.Catalog,
		TopicID:          n.topics.StoredID,
		AreBrokersSilent: func() bool { return n.o.Topics != nil && n.o.Topics.IsSilent() },
		WasRestored:      func() bool { return n.wasRestored || n.Versions.Finalized().HasLostEpochs },
		SessionGrace:     func() time.Duration { return max(0, time.Until(n.o.SessionsFrom)) },
		Until:            n.calendar.Until,
		IsDiskShort:      func() bool { return n.o.Space.Level() >= diskspace.Short },
		IsDiskBlocked:    func() bool { return n.o.Space.Level() >= diskspace.Blocked },
		ReadSamples:      historystore.ReadSamples,
		Changed:          n.mirror.Changed,
	}
}

// groupEffect carries out an effect of a shard. It is called after the step is durable, and does not wait.
func (n *Node) groupEffect(e group.Effect) {
	switch e := e.(type) {
	case group.Rebalance:
		n.rebalances.add(e)
	case group.Assign:
		n.assignments.add(e)
	case history.Written:
		n.history.Written(e)
	case group.Refusal:
		n.members.refused(e)
	case membercheck.Warning:
		n.memberChecks.addWarning(e)
	default:
		n.checks.add(e)
	}
}

// Group sends a request to the shard of its group. reply is called exactly once, possibly before Group returns, and must not
// block. Group waits while the group is being loaded, while kcoord asks the broker whether the group exists there, and while a
// move between kcoord and the broker delays the group's requests. If the broker owns the group, reply gets ErrAtBroker.
func (n *Node) Group(req group.Request, reply func(group.Response, error)) {
	if err := n.topics.Verify(req); err != nil {
		reply(nil, err)
		return
	}
	if err := n.checkServed(req); err != nil {
		reply(nil, err)
		return
	}
	room.Prepare(n.o.Space, withoutSender(req))
	if n.wasRestored {
		reply = letRejoin(req, reply)
	}
	id, _ := req.Entity()
	s := n.groups.Of(id)
	if why := s.Offer(req, reply); why != nil {
		awaitOwner(n, s, entity.Name{Kind: entity.Group, ID: id}, why, req, reply)
	}
}

// withoutSender returns the Commit inside a CommitBy, and any other request unchanged. The node's checks use the plain request,
// because only the state machine needs to know the sender.
func withoutSender(req group.Request) group.Request {
	if r, is := req.(*group.CommitBy); is {
		return r.Commit
	}
	return req
}

// StoredGroup is like Group, but does not check whether the broker owns the group or whether its owner is changing. If the
// request writes records for a group of the broker, kcoord becomes the group's owner.
func (n *Node) StoredGroup(req group.Request, reply func(group.Response, error)) {
	n.groups.For(req).Do(req, reply)
}

// EachGroup sends a request to all shards of groups. The function reply gets the responses in the order of the shards,
// or the first error.
func (n *Node) EachGroup(req group.Request, reply func([]group.Response, error)) {
	n.groups.DoAll(req, reply)
}

// SomeGroups is like EachGroup, but only sends the request to the shards whose numbers are in the range [from, to).
func (n *Node) SomeGroups(from, to int, req group.Request, reply func([]group.Response, error)) {
	n.groups[from:to].DoAll(req, reply)
}

// HasGroup reports whether an open shard has a group. It does not load the group.
func (n *Node) HasGroup(id string) (has bool) {
	n.groups.Of(id).Look(func(m shards.GroupMachine) { has = m != nil && m.(*group.Machine).Exists(id) })
	return has
}

// Partitions returns the number of partitions of __consumer_offsets, which are the shards of groups.
func (n *Node) Partitions() int32 { return int32(len(n.groups)) }

// Configure changes the settings of groups from the next request on.
func (n *Node) Configure(c group.Config) {
	n.groupConfig.Store(&c)
	n.groups.AdjustAll(n.configureGroups)
}
