package ownership

import (
	"errors"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// Owner is the coordinator that serves a name.
type Owner uint8

// The owners. Nobody means that a move holds the name, or that its owner cannot be found out now.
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

// Stamp identifies a period in which the broker has served a name without a break. It is 0 for other owners.
type Stamp uint64

// Question asks for the owner of a name. The response is an Answer.
type Question struct {
	entity.Name
	// Asker is a member whose request has passed through kcoord. Set it only after the broker has accepted the request.
	Asker string
	// Claim leaves the name to the broker unless kcoord has it. Check the client's rights first, and send a Recheck if
	// the broker refuses the request.
	Claim bool
	// Recheck asks the broker again, for example after it has deleted the group.
	Recheck bool
	// IsListed means that the broker has just listed the name, so it need not be asked.
	IsListed bool
	// NoWait answers Nobody at once if a move holds the name.
	NoWait bool
	// Found is the result of a look-up on a client's connection, after an answer with IsHidden: Broker if the broker has
	// the name, and Kcoord if it does not.
	Found Owner
	// Fenced is a member that the broker has refused with FENCED_INSTANCE_ID, or nil.
	Fenced *StaticMember
	// Passage names the author of a request that changes a group at the broker, or is nil.
	Passage *history.Passage
	// Guard makes a claimed group a guarded one.
	Guard bool
	// Commit is a commit to a guarded group that the node must check, or nil.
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
	// IsHidden means that kcoord does not have the name, and that its account may not describe it. The owner is Nobody
	// until a client's connection has found out.
	IsHidden bool
	// IsClaimed means that the broker owns the name because of a claim, and may not have it.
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

// ErrOwnsNames means that a log is unfit for a node that only watches.
var ErrOwnsNames = errors.New("kcoord coordinates names in this folder")

// ErrHidden means that only a client's own connection can find out whether the broker has a name.
var ErrHidden = errors.New("kcoord's account lacks the right Describe on it: run kcoord check, which shows how to grant the right")
