package ownership

import (
	"errors"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// Owner is the coordinator that serves a group or transactional id: kcoord or the broker.
type Owner uint8

// The owners. Nobody means that requests must wait while the owner changes, or that kcoord cannot find out the owner now.
const (
	Nobody Owner = iota
	Kcoord
	Broker
)

func (o Owner) String() string {
	switch o {
	case Kcoord:
		return "kcoord"
	case Broker:
		return "broker"
	}
	return "nobody"
}

// Stamp identifies an uninterrupted period in which the broker has owned a group or transactional id. It is 0 if the broker is
// not the owner.
type Stamp uint64

// Question asks whether kcoord or the broker owns a group or transactional id. The response is an Answer.
type Question struct {
	entity.Name
	// Asker is the group member whose request kcoord has forwarded to the broker. Set it only after the broker has accepted the
	// request.
	Asker string
	// Claim makes the broker the owner of the group or transactional id, unless kcoord already has it. Set it only after checking
	// the client's rights. If the broker then refuses the client's request, send another Question with Recheck set.
	Claim bool
	// Recheck discards the cached owner, so that kcoord asks the broker again. Set it, for example, after the broker has deleted
	// the group.
	Recheck bool
	// IsListed means that the broker has just listed the group or transactional id, so kcoord need not ask the broker.
	IsListed bool
	// NoWait asks for an immediate Answer even while the owner changes and other requests wait. Answer.Owner is Nobody in that
	// case.
	NoWait bool
	// Found is for repeating a Question whose Answer had IsHidden set. The caller first asks the broker over the client's own
	// connection. It then sets Found to Broker if the broker has the group or transactional id, and to Kcoord if not.
	Found Owner
	// Fenced is a member that the broker has refused with FENCED_INSTANCE_ID, or nil.
	Fenced *StaticMember
	// Passage is set if kcoord forwards a request that changes the group at the broker. It identifies the client that sent the
	// request.
	Passage *history.Passage
	// Guard has an effect only if Claim is set too. The broker then owns the group, but kcoord keeps checking that the group's
	// transactional commits name a member.
	Guard bool
	// MayCreate is set before kcoord forwards a request that may create the group at the broker. See Learn.NeedsGuard.
	MayCreate bool
	// Commit is a transactional commit that the node must check before it forwards the commit to the broker, or nil. The check
	// applies only to guarded groups.
	Commit *Commit
	// Offsets is set before kcoord forwards a commit outside a transaction, or a consumer's request for offsets.
	Offsets *OffsetUse
}

// OffsetUse describes a request that a guarded group refuses while it needs a cure.
type OffsetUse struct {
	IsCommit bool
	Topics   []UsedTopic
}

// UsedTopic has the name or the id of a topic, whichever the request has.
type UsedTopic struct {
	Name string
	ID   [16]byte
}

// mayCreate also covers the questions of followers that do not know the field MayCreate.
func (q Question) mayCreate() bool {
	return q.MayCreate || q.Claim || q.Asker != "" || q.Passage != nil
}

// Commit is a transactional offset commit that names no current member of the group. The caller must first check the client's
// rights.
type Commit struct {
	By         history.Actor // with the transactional id, and the member id and generation of the request
	Version    int16
	ProducerID int64 // -1 if the broker owns the transactional id
	Epoch      int16
	Offsets    []CommitOffset
}

// CommitOffset is one partition of a Commit.
type CommitOffset struct {
	Topic     string
	TopicID   [16]byte
	Partition int32
	Offset    int64
}

// Answer names the owner.
type Answer struct {
	Owner Owner
	Stamp Stamp
	// IsHidden means that kcoord does not have the group or transactional id, and that kcoord's account may not describe it at
	// the broker. The owner is Nobody until kcoord has asked the broker on a client's own connection.
	IsHidden bool
	// IsClaimed means that the broker owns the group or transactional id because of Question.Claim. The group or id may not exist
	// there.
	IsClaimed bool
	// WasDrained means that the member in Question.Fenced was fenced because kcoord gave its group back to the broker, and not
	// because of a duplicate instance.
	WasDrained bool
	// IsGuarded is true if State.IsGuarded or State.NeedsGuard is.
	IsGuarded bool
	// Refusal is the error code for Question.Commit or Question.Offsets, or 0 if the request may be forwarded to the broker.
	Refusal int16
}

// ErrBehind means that kcoord has not yet read all records of the broker's log, so it cannot tell whether a group is new.
var ErrBehind = errors.New("kcoord is behind the broker's log")

// Errors of State.Admit.
var (
	ErrAtBroker = errors.New("the broker coordinates this group or transactional id")
	ErrUnknown  = errors.New("the broker has not said whether it has this group or transactional id")
	ErrHeld     = errors.New("this group or transactional id is being moved, or compared with the broker after a restore")
)

// ErrCommitInFlight means that a move has not begun: see Move.YieldsToCommits.
var ErrCommitInFlight = errors.New("a transactional commit is on its way to the broker")

// ErrOwnsNames means that a node cannot use a log in watch-only mode, because the log has groups or transactional ids that kcoord
// coordinates.
var ErrOwnsNames = errors.New("kcoord coordinates names in this folder")

// ErrHidden means that kcoord's account may not describe a group or transactional id. Only a client's own connection can find out
// whether the broker has it.
var ErrHidden = errors.New("kcoord's account lacks the right Describe on it: run kcoord check, which shows how to grant the right")
