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

// Stamp identifies a period in which the broker has served a group or transactional id without a break. It is 0 for other owners.
type Stamp uint64

// Question asks whether kcoord or the broker owns a group or transactional id. The response is an Answer.
type Question struct {
	entity.Name
	// Asker is the group member whose request kcoord has forwarded to the broker. Set it only after the broker has accepted the
	// request.
	Asker string
	// Claim makes the broker the owner of the group or transactional id, unless kcoord already has it. Check the client's rights
	// first, and send a Recheck if the broker refuses the request.
	Claim bool
	// Recheck asks the broker again, for example after it has deleted the group.
	Recheck bool
	// IsListed means that the broker has just listed the group or transactional id, so kcoord need not ask the broker.
	IsListed bool
	// NoWait asks for the immediate answer Nobody if the question would otherwise wait for a change of the owner.
	NoWait bool
	// Found is the result of a look-up on a client's connection, after an answer with IsHidden. It is Broker if the broker has
	// the group or transactional id, and Kcoord if it does not.
	Found Owner
	// Fenced is a member that the broker has refused with FENCED_INSTANCE_ID, or nil.
	Fenced *StaticMember
	// Passage names the author of a request that changes a group at the broker, or is nil.
	Passage *history.Passage
	// Guard, together with Claim, keeps kcoord's member check on for the group although the broker owns it.
	Guard bool
	// Commit is a transactional commit that the node must check before the broker gets it, or nil. It applies only to guarded
	// groups: see Guard.
	Commit *Commit
}

// Commit is a transactional commit that names no current member. Check the client's rights first.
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
	// WasDrained is the result of State.WasDrained for Question.Fenced.
	WasDrained bool
	// IsGuarded is the result of State.IsGuarded.
	IsGuarded bool
	// Refusal is the error code for Question.Commit, or 0 if the broker may get it.
	Refusal int16
}

// Errors of State.Admit.
var (
	ErrAtBroker = errors.New("the broker coordinates this group or transactional id")
	ErrUnknown  = errors.New("the broker has not said whether it has this group or transactional id")
	ErrHeld     = errors.New("this group or transactional id is being moved, or compared with the broker after a restore")
)

// ErrOwnsNames means that a node cannot use a log in watch-only mode, because the log has groups or transactional ids that kcoord
// coordinates.
var ErrOwnsNames = errors.New("kcoord coordinates names in this folder")

// ErrHidden means that kcoord's account may not describe a group or transactional id. Only a client's own connection can find out
// whether the broker has it.
var ErrHidden = errors.New("kcoord's account lacks the right Describe on it: run kcoord check, which shows how to grant the right")
