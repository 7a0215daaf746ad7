package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// This file protects a group's offsets from the first refused commit until the cure. Package membercheck has the rule.

// listedTopic looks up a topic's id in the catalog, as a membercheck.TopicIDs. While there is no catalog, every topic counts as
// existing.
func (m *Machine) listedTopic(name string) (id [16]byte, exists bool) {
	catalog := m.consumers.Catalog()
	t, isListed := catalog.ByName(name)
	return t.ID, isListed || catalog == nil
}

// needsCure reports whether kcoord has refused a commit of the group, for a topic that still exists.
func (m *Machine) needsCure(e *entry) bool { return e.refused.IsInForce(m.listedTopic) }

// refusalLabel returns the label under which the group stores its membercheck.Record.
func (e *entry) refusalLabel() string {
	if e.isGuarded() {
		return ownership.Guard
	}
	return membercheck.Label
}

// editRefused changes the group's membercheck.Record. It creates the record if the group has none.
func (m *Machine) editRefused(e *entry, edit func(*membercheck.Record), out *output) {
	r := membercheck.Decode(e.own.Record(e.refusalLabel()))
	mayReturn := func(name string) ([16]byte, bool) { // a missing topic may return, unless another topic has taken its name
		id, _ := m.listedTopic(name)
		return id, true
	}
	if !r.IsInForce(mayReturn) {
		r = &membercheck.Record{Topics: map[string]membercheck.Topic{}, Since: m.now.UnixMilli(), Inputs: m.subscriptions(e)}
		r.IsGuarded, r.HasConsumers = e.isGuarded(), e.guardHasConsumers()
	}
	edit(r)
	out.Record(private(ownership.Key(e.id, e.refusalLabel()), r.Encode()))
}

func (e *entry) dropRefused(out *output) {
	switch {
	case e.refused == nil:
	case e.isGuarded():
		out.Record(private(ownership.Key(e.id, ownership.Guard), membercheck.EmptyGuard(e.refused.HasConsumers)))
	default:
		out.Record(private(ownership.Key(e.id, membercheck.Label), nil))
	}
}

// storeRefusal adds a refused commit to the group's membercheck.Record.
func (m *Machine) storeRefusal(e *entry, r TxnCommit, out *output) {
	producer := membercheck.Producer{Name: membercheck.FingerprintOf(r.TransactionalID), ID: r.ProducerID, NextEpoch: r.ProducerEpoch}
	if isVersion2 := r.Version >= 5; isVersion2 {
		producer.NextEpoch++
	}
	m.editRefused(e, func(refused *membercheck.Record) {
		refused.Refuse(m.now, r.client(), producer)
		for _, t := range r.Topics {
			if !refused.Covers(t.Topic, t.TopicID) {
				refused.SetTopic(t.Topic, membercheck.Topic{ID: t.TopicID, IsExact: m.hasExactOffsets(e, t.Topic, t.TopicID)})
			}
		}
	}, out)
}

// hasExactOffsets reports whether transactions are known to have written all of a group's offsets of a topic.
func (m *Machine) hasExactOffsets(e *entry, topic string, id [16]byte) bool {
	areSetAside := e.own.Record(setaside.Topic{Name: topic, ID: id}.Label()) != nil
	return !e.isGuarded() && !areSetAside && m.hard.Group(e.id).AreFromTxns(topic)
}

// subscriptions returns the topics that the members are known to read.
func (m *Machine) subscriptions(e *entry) (topics []string) {
	catalog := m.consumers.Catalog()
	if e.members == nil || e.members.Empty() || catalog == nil {
		return nil
	}
	for t := range catalog.All() {
		if is, _ := e.members.Subscribes(t.Name); is {
			topics = append(topics, t.Name)
		}
	}
	slices.Sort(topics)
	return topics
}

// mayCommitPlain returns an error code if a commit outside a transaction names a topic of a refused commit.
//
// Clients do not retry these codes. A retry could arrive after the cure, and skip the refused records. A classic member would drop
// its id after UNKNOWN_MEMBER_ID, and the next rebalance would then wait until the session of that id ends.
func (e *entry) mayCommitPlain(r Commit) int16 {
	isRefused := func(t kmsg.OffsetCommitRequestTopic) bool { return e.refused.Covers(t.Topic, t.TopicID) }
	if e.refused == nil || !slices.ContainsFunc(r.Topics, isRefused) {
		return none
	}
	if e.members != nil && r.Generation >= 0 {
		if _, protocol, _ := e.members.Holder(r.MemberID, r.InstanceID); protocol != "" {
			return rebalanceInProgress
		}
	}
	return unknownMemberID
}

// repeatsOffsets reports whether a commit only repeats committed or pending offsets, as the auto-commits of an exactly-once
// application do. Such a commit of a classic member succeeds without a write. After an error, Java's consumer would rejoin, and
// then wait for the offsets that its earlier auto-commits have written.
func (m *Machine) repeatsOffsets(e *entry, r Commit) bool {
	g := m.hard.Group(e.id)
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if metadata, _ := m.cfg.metadataOf(t.Topic, p.Metadata); !g.HasValue(t.Topic, p.Partition, p.Offset, metadata) {
				return false
			}
		}
	}
	return true
}

// withholds reports whether consumers must wait for a partition's offset. A request has no id for a topic that does not exist.
func (m *Machine) withholds(e *entry, topic string, topicID [16]byte, partition int32) bool {
	if !e.refused.Covers(topic, topicID) {
		return false
	}
	if _, exists := m.listedTopic(topic); !exists && topicID == [16]byte{} {
		return false
	}
	g := m.hard.Group(e.id)
	o := committedOffset(g, &state.Record{Topic: topic, Partition: partition})
	return o.Offset < 0 || !e.refused.IsExact(topic, g.IsFromTxn(topic, o))
}

// withholdsAny reports whether a request for offsets must wait. Consumers name their partitions, and only one group.
func (m *Machine) withholdsAny(e *entry, r Fetch) bool {
	return e.refused != nil && !r.HasOtherGroups && slices.ContainsFunc(r.Topics, func(t kmsg.OffsetFetchRequestGroupTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p int32) bool { return m.withholds(e, t.Topic, t.TopicID, p) })
	})
}

// changesRefusedTopic reports whether a change concerns a topic of a refused commit.
func (e *entry) changesRefusedTopic(changes []OffsetChange) bool {
	return e.refused != nil && slices.ContainsFunc(changes, func(c OffsetChange) bool { return e.refused.Covers(c.Topic, c.TopicID) })
}

// noteSetOffsets stores that no transaction has written the offsets that these changes move.
func (m *Machine) noteSetOffsets(e *entry, changes []OffsetChange, out *output) {
	if !e.changesRefusedTopic(changes) {
		return
	}
	m.editRefused(e, func(refused *membercheck.Record) {
		for _, c := range changes {
			if t := refused.Topics[c.Topic]; t.IsExact && c.New != c.Expected {
				refused.SetTopic(c.Topic, membercheck.Topic{ID: t.ID})
			}
		}
	}, out)
}

// ReadRefusals asks for a group's refused commits, whoever owns the group. The response is a Refusals.
type ReadRefusals struct{ Group string }

// Entity implements Request.
func (r ReadRefusals) Entity() (string, bool) { return r.Group, true }

// Refusals is the response to ReadRefusals.
type Refusals struct {
	ErrorCode int16
	Record    *membercheck.Record // nil if the group has no refused commits; the caller must not change it
	// Exact has the group's offsets for which membercheck.Record.IsExact is true.
	Exact map[entity.TopicPartition]int64
}

func (m *Machine) readRefusals(e *entry, _ ReadRefusals, _ *output) Refusals {
	found := Refusals{Record: e.refused, Exact: map[entity.TopicPartition]int64{}}
	if g := m.hard.Group(e.id); g != nil && e.refused != nil {
		g.EachOffset(func(topic string, partition int32, o state.Offset) {
			if e.refused.IsExact(topic, g.IsFromTxn(topic, o)) {
				found.Exact[entity.PartitionOf(topic, partition)] = o.Offset
			}
		})
	}
	return found
}

func refuseReadRefusals(_ ReadRefusals, code int16) Refusals { return Refusals{ErrorCode: code} }

// EndRefusals deletes a group's record of refused commits, for the command "kcoord groups cure". It does so only if the record
// still counts exactly Refusals refusals. The response is a bool that reports whether the count matched.
type EndRefusals struct {
	Group    string
	Refusals int64
	By       history.Actor
	// IsUnmoved is true if "kcoord groups cure" changes no offset, which is the usual case. Without a change of offsets, the
	// history would not show the command, so EndRefusals writes an event itself.
	IsUnmoved bool
}

// Entity implements Request.
func (r EndRefusals) Entity() (string, bool) { return r.Group, true }

func (m *Machine) endRefusals(e *entry, r EndRefusals, out *output) (isEnded bool) {
	if e.refused == nil || e.refused.Count != r.Refusals {
		return false
	}
	e.dropRefused(out)
	if m.cfg.History && r.IsUnmoved {
		m.history.writeEvent(e.id, history.Event{Kind: history.Reset, By: r.By, Detail: history.Cured.Phrase()}, m.history.journal.Add, out)
	}
	return true
}

func refuseEndRefusals(EndRefusals, int16) bool { return false }
