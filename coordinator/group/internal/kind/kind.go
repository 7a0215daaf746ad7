// Package kind contains what all kinds of groups have in common, so that no kind imports another.
package kind

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
)

// ConsumerProtocol is the protocol type of groups whose members subscribe to topics.
const ConsumerProtocol = "consumer"

// Client is the client that sent a request.
type Client struct {
	ID   string // client.id of the request header
	Host string // address in Kafka's format: "/127.0.0.1"
}

// Committer is the sender of a commit.
type Committer struct {
	MemberID      string
	Instance      *string
	Epoch         int32 // the generation or the member epoch
	Transactional bool
	PredatesEpoch bool // the request is an OffsetCommit from before member epochs (v9, KIP-848)
}

// Roster lists the classic members of a group that changes its kind.
type Roster struct {
	Generation int32
	Protocol   *string // protocol of the generation; nil if it has none
	Members    []Member
	// Written lists the members as the group's latest record stores them. A rebalance may since have cleared their assignments in
	// memory.
	Written []state.Member
	// Settled means that the members' assignments are complete and up to date.
	Settled  bool
	Turnover *Turnover
}

// Member is a classic member with all of its protocols. Its field Subscription is not set.
type Member struct {
	state.Member
	Protocols []Protocol
}

// Protocol is an assignment strategy that a classic member supports, with the member's metadata for it.
type Protocol struct {
	Name     string
	Metadata []byte
}

// JoinError returns a response to JoinGroup with an error code.
func JoinError(code int16, memberID string) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.ErrorCode, resp.MemberID, resp.Generation = code, memberID, -1
	return resp
}

// Needs is what the members of a group need from the settings of a coordinator.
type Needs struct {
	ClassicSessions []time.Duration // the session timeout of each classic member
	Assignors       []string        // the server's assignor of each member that names one
}
