package kind

import (
	"strings"
	"time"
)

// Cause is the reason for a rebalance, in words for operators.
type Cause string

// Causes of rebalances in all kinds of groups.
const (
	MemberJoined    Cause = "a member joined"
	MemberLeft      Cause = "a member left"
	SessionTimeout  Cause = "a member sent no heartbeat in time"
	SyncTimeout     Cause = "a member did not fetch its assignment in time"
	ProtocolChanged Cause = "the group changed its protocol"
)

// Replaced is the value of Turnover.LeftBecause for a static member whose instance has joined with a new id.
const Replaced = "was replaced by a client with the same instance id"

// Predicate returns the part of the cause's text that says what the member did, such as "left", for Turnover.LeftBecause. If the
// client gave a reason, Predicate appends it. reason may be nil.
func (c Cause) Predicate(reason *string) string {
	_, predicate, _ := strings.Cut(string(c), "member ")
	if text := Reason(reason); text != "" {
		return predicate + ": " + text
	}
	return predicate
}

// GivenBack is the reason with which members are removed while kcoord gives their group back to the broker.
const GivenBack = "kcoord gives the group back to the broker"

// Rebalance describes a rebalance, from its cause until the members can fetch their assignments. In a consumer group it
// lasts until all members have their target assignments.
type Rebalance struct {
	Group      string
	Cause      Cause
	Member     string // id of the member that caused it; "" if no member did
	Host       string // host of that member's client
	ClientID   string // id of that member's client
	Reason     string // the client's own explanation, if it sent one (KIP-800)
	Began      time.Time
	Ended      time.Time // zero while the rebalance runs
	Generation int32     // the generation or the group epoch when the rebalance ended
	Members    int       // number of members when the rebalance ended
	Late       int       // members that were removed because they did not join in time
	// Interrupted means that the next rebalance began before the members could fetch their assignments.
	Interrupted bool
	// IsConsumer means that the group is a consumer group (KIP-848).
	IsConsumer bool
	// Turnover lists the members that have joined or left. It is only set in the report at the end of the rebalance, and is nil
	// if the members have not changed.
	Turnover *Turnover
}

// Running reports whether the rebalance has begun and not ended.
func (r Rebalance) Running() bool { return !r.Began.IsZero() && r.Ended.IsZero() }

// ReportSize returns the memory of a Rebalance in bytes. r may be nil.
func ReportSize(r *Rebalance) int {
	if r == nil {
		return 0
	}
	return 200 + len(r.Member) + len(r.Host) + len(r.ClientID) + len(r.Reason)
}

// Reason returns at most 255 bytes of a client's reason, or "" if reason is nil. Kafka's clients stay within this length, but the
// protocol allows up to 32 KB.
func Reason(reason *string) string {
	const most = 255
	switch {
	case reason == nil:
		return ""
	case len(*reason) <= most:
		return *reason
	}
	return strings.Clone(strings.ToValidUTF8((*reason)[:most], ""))
}
