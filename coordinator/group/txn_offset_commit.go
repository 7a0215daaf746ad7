package group

import (
	"regexp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// TxnCommit commits offsets in a transaction. They are pending until the transaction's marker arrives. The
// transaction's coordinator has already checked the producer and the transaction. As in Commit, all topics exist and
// have names and ids. The response is a TxnCommitted. With a negative producer id, the group only checks the member,
// and stores no offsets.
type TxnCommit struct {
	*kmsg.TxnOffsetCommitRequest
	HasMember bool          // the request's version has fields for the generation and the member (v3, KIP-447)
	By        history.Actor // the client; the machine adds the member and the transactional id
	// Connection is the number of the client's connection, or 0.
	Connection uint64
}

// TxnCommitted contains Kafka's response to a TxnCommit. If the group is missing, the error code is GROUP_ID_NOT_FOUND. For
// versions before 6, api/kafka replaces GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH with ILLEGAL_GENERATION.
type TxnCommitted struct {
	*kmsg.TxnOffsetCommitResponse
	Legacy LegacyCommit
}

// LegacyCommit is the decision about a transactional commit that is not from a current group member. Kafka accepts some
// of these commits, although they may come from a stale instance of the application.
type LegacyCommit uint8

const (
	LegacyNot     LegacyCommit = iota // no policy applies: the commit is from a current or former member, is empty, or fails Kafka's checks
	LegacyAllowed                     // allowed without a warning, as in Kafka
	LegacyWarned                      // allowed, with a warning in the log
	LegacyDenied
)

// LegacyPolicy decides about transactional commits that are not from a current group member
// (transaction.offset.commit.legacy). DenyLegacy also refuses them if the group is empty or does not exist, because a
// stale instance may commit after all members have left.
type LegacyPolicy uint8

const (
	DenyLegacy LegacyPolicy = iota
	WarnLegacy
	AllowLegacy
)

// Entity implements Request.
func (r TxnCommit) Entity() (string, bool) { return r.Group, true }

// legacy returns the decision of a group's policy.
func (c *Config) legacy(group string) LegacyCommit {
	switch c.legacyPolicy(group) {
	case AllowLegacy:
		return LegacyAllowed
	case WarnLegacy:
		return LegacyWarned
	}
	return LegacyDenied
}

func (c *Config) legacyPolicy(group string) LegacyPolicy {
	if policy, isNamed := c.LegacyTxnCommitOf[group]; isNamed {
		return policy
	}
	for _, p := range c.LegacyTxnCommitPatterns {
		if p.Regexp.MatchString(group) {
			return p.Policy
		}
	}
	return c.LegacyTxnCommit
}

// txnCommit writes pending offsets.
func (m *Machine) txnCommit(e *entry, r TxnCommit, out *output) TxnCommitted {
	resp := TxnCommitted{TxnCommitReply(r.TxnOffsetCommitRequest, none), LegacyNot}
	if len(r.Topics) == 0 {
		return resp // a request without offsets is not checked, as in Kafka
	}
	code, legacy := m.mayTxnCommit(e, r)
	resp.Legacy = legacy
	defer m.noteTxnCommit(e, r, code, legacy, out) // runs last, so that the record that noteTxnCommit may write does not count against maxOffsets
	if code == none && r.ProducerID < 0 {
		return resp
	}
	m.history.rememberTxnCommit(r, code, legacy, out)
	if code != none {
		resp.TxnOffsetCommitResponse = TxnCommitReply(r.TxnOffsetCommitRequest, code)
		return resp
	}
	txn := storage.Txn{Producer: r.ProducerID, Epoch: r.ProducerEpoch, Kind: storage.Pending}
	n := len(out.Records)
	for i := range r.Topics {
		t := &r.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			if len(out.Records) == m.cfg.maxOffsets() {
				return resp // the batch is too large, so the shard refuses the request
			}
			metadata, ok := m.cfg.metadataOf(t.Topic, p.Metadata)
			if !ok {
				resp.Topics[i].Partitions[j].ErrorCode = offsetMetadataTooLarge
				continue
			}
			out.Record(state.Record{Kind: state.KindOffset, Group: e.id, Txn: txn, Topic: t.Topic, Partition: p.Partition, Offset: state.Offset{
				Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: metadata, Committed: m.now, TopicID: t.TopicID,
			}})
		}
	}
	m.history.followTxnCommit(e, r, out.Records[n:])
	m.noteAccepted(e, out.Records[n:])
	if n = len(out.Records) - n; n > 0 {
		m.counts.OffsetCommits += int64(n)
		m.create(e)
	}
	return resp
}

// joinedMemberID matches the member ids that JoinGroup gives out. A client with any other id may never have been a member: with
// group.protocol=consumer, librdkafka generates its own id, and sends it even if the application only calls assign().
var joinedMemberID = regexp.MustCompile(`-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// mayTxnCommit fences stale transactional commits. A commit passes if it names a current member, with a valid generation or
// member epoch. Any other commit gets Kafka's error if Kafka would refuse it. Otherwise the legacy policy decides, except that a
// group that needs a cure refuses such commits under every policy.
func (m *Machine) mayTxnCommit(e *entry, r TxnCommit) (int16, LegacyCommit) {
	if code := m.checkTxnCommit(e, r); code != none {
		if code == fencedInstanceID && e.own.WasDrained(ownership.StaticMember{Instance: *r.InstanceID, ID: r.MemberID}) {
			code = unknownMemberID // kcoord removed the member to give the group back to the broker, so there is no duplicate instance; UNKNOWN_MEMBER_ID is not fatal for clients
		}
		return code, LegacyNot
	}
	// A commit that passes Kafka's checks is not necessarily from a member. Those checks accept any member id with some negative
	// generations. They also accept every commit to a streams or share group.
	if isMember := e.isSupported() && r.MemberID != "" && r.Generation >= 0; isMember {
		return none, LegacyNot
	}
	return m.mayCommitWithoutMember(e, r)
}

func (m *Machine) mayCommitWithoutMember(e *entry, r TxnCommit) (int16, LegacyCommit) {
	switch legacy := m.cfg.legacy(r.Group); {
	case legacy != LegacyDenied && !m.needsCure(e):
		return none, legacy
	case e.isSupported() && joinedMemberID.MatchString(r.MemberID):
		return unknownMemberID, LegacyNot // the commit is from a former member; it can lack a generation, which librdkafka may forget after ILLEGAL_GENERATION
	case r.HasMember:
		return unknownMemberID, LegacyDenied // the Java client aborts the transaction and can continue
	default:
		return unsupportedForMessageFormat, LegacyDenied // the request's version has no member fields; such old clients treat this error as fatal
	}
}

// checkTxnCommit checks the member and the producer as Kafka does, in the same order (KIP-447). It does not renew the
// member's session, because the request comes from the producer.
func (m *Machine) checkTxnCommit(e *entry, r TxnCommit) int16 {
	if state.TooLong(r.Group) {
		return invalidGroupID
	}
	by := kind.Committer{MemberID: r.MemberID, Instance: r.InstanceID, Epoch: r.Generation, Transactional: true}
	if code, unlessOwner := m.mayCommit(e, by); code != none && (!unlessOwner || !m.ownsAllInTxn(e, by, r)) {
		return code
	}
	if r.ProducerEpoch < m.hard.Epoch(r.ProducerID) {
		return invalidProducerEpoch // a later transaction of this producer is pending
	}
	return none
}

// ownsAllInTxn is like ownsAll, for a transactional commit.
func (m *Machine) ownsAllInTxn(e *entry, by kind.Committer, r TxnCommit) bool {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if _, ok := m.cfg.metadataOf(t.Topic, p.Metadata); ok && !e.members.Owns(by, t.Topic, t.TopicID, p.Partition) {
				return false
			}
		}
	}
	return true
}

// TxnCommitReply returns a response with the same code for all partitions.
func TxnCommitReply(r *kmsg.TxnOffsetCommitRequest, code int16) *kmsg.TxnOffsetCommitResponse {
	resp := kmsg.NewPtrTxnOffsetCommitResponse()
	resp.Topics = make([]kmsg.TxnOffsetCommitResponseTopic, len(r.Topics))
	for i := range r.Topics {
		t := &r.Topics[i]
		resp.Topics[i] = kmsg.TxnOffsetCommitResponseTopic{
			Topic: t.Topic, TopicID: t.TopicID, Partitions: make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(t.Partitions)),
		}
		for j := range t.Partitions {
			resp.Topics[i].Partitions[j] = kmsg.TxnOffsetCommitResponseTopicPartition{Partition: t.Partitions[j].Partition, ErrorCode: code}
		}
	}
	return resp
}

func refuseTxnCommit(r TxnCommit, code int16) TxnCommitted {
	return TxnCommitted{TxnCommitReply(r.TxnOffsetCommitRequest, code), LegacyNot}
}
