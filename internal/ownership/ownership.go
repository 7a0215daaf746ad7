package ownership

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kind tells groups from transactional ids. Its values are the key types of FindCoordinator.
type Kind int8

// The kinds.
const (
	Group Kind = iota
	Txn
)

func (k Kind) String() string {
	if k == Txn {
		return "transactional id"
	}
	return "group"
}

// Name is a group or a transactional id.
type Name struct {
	Kind Kind
	ID   string
}

// Entity makes the types that embed a Name requests of both machines.
func (n Name) Entity() (id string, one bool) { return n.ID, true }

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
	Name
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
}

// Errors of State.Admit.
var (
	ErrAtBroker = errors.New("the broker coordinates this group or transactional id")
	ErrUnknown  = errors.New("the broker has not said whether it has this group or transactional id")
	ErrHeld     = errors.New("this group or transactional id is being moved, or compared with the broker after a restore")
)

// ErrHidden means that only a client's own connection can find out whether the broker has a name.
var ErrHidden = errors.New("kcoord's account lacks the right Describe on it: run kcoord check, which shows how to grant the right")

// AnyBroker is the node id for requests that every broker can answer.
const AnyBroker int32 = -1

// ClientID is in the header of a Sender's requests. They may reach a broker through its sidecar, which must forward
// them to that broker unchanged. The id proves nothing by itself; see package nodekey.
const ClientID = "kcoord-to-broker"

// Sender sends requests to the brokers with kcoord's account. It is safe for concurrent use.
type Sender interface {
	// Send sends a request once. It sets the highest version that the broker supports. A version above 0 in the request
	// is an upper limit. If the broker lacks the API, the error wraps ErrUnsupported.
	Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error)
}

// Brokers is a Sender that also finds the right broker. See package cluster for its methods.
type Brokers interface {
	Sender
	Coordinator(ctx context.Context, name Name, req kmsg.Request) (kmsg.Response, error)
	Leader(ctx context.Context, topic string, partition int32, req kmsg.Request) (kmsg.Response, error)
	Each(ctx context.Context, req kmsg.Request) ([]kmsg.Response, error)
}

// ErrUnsupported means that a broker does not have an API.
var ErrUnsupported = errors.New("the broker does not support the request")
