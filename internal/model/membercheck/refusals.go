package membercheck

import (
	"cmp"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Client is the sender of a transactional commit.
type Client struct {
	ID              string `json:"id"`
	Host            string `json:"host"`
	TransactionalID string `json:"txn"`
}

// clone returns a copy with its own strings. The original strings may point into a request, and would keep it in memory.
func (c Client) clone() Client {
	return Client{strings.Clone(c.ID), strings.Clone(c.Host), strings.Clone(c.TransactionalID)}
}

// Cause says why commits are refused.
type Cause uint8

const (
	// NoMember means that the commit names no member, and that the setting transaction.offset.commit.legacy refuses such commits.
	NoMember Cause = iota + 1
	// NotCured means that the group is exempt by now, but has not been cured since an earlier refusal.
	NotCured
	// StaleMember means that the commit comes from a stale member. Kafka refuses such commits too.
	StaleMember
)

// Refusals describes the refused commits of a group. It is zero if there are none.
type Refusals struct {
	Cause         Cause
	Since, Last   time.Time
	Count         int64
	By            Client // the sender of the latest refused commit
	Code          int16  // the error code; set only for StaleMember
	IsTxnAtBroker bool
	IsGuarded     bool // the broker owns the group

	Topics    []string              // the topics that the commits without a member name
	Partition entity.TopicPartition // one partition of the commits; set only for StaleMember
}

// Refusals sums up the record.
func (r *Record) Refusals() Refusals {
	return Refusals{
		Cause: NoMember, Since: time.UnixMilli(cmp.Or(r.Since, r.At)), Last: time.UnixMilli(r.At), Count: r.Count, By: r.By,
		IsTxnAtBroker: r.IsTxnAtBroker, IsGuarded: r.IsGuarded, Topics: r.TopicNames(),
	}
}

// Warning is an effect of the state machine. It reports a commit without a member, which was either refused, or accepted because
// the policy is "warn".
type Warning struct {
	Group    string
	By       Client
	Version  int16 // the API version of the request
	Cause    Cause // zero if the commit was accepted
	Unlogged int   // how many warnings about the group were suppressed since the previous one
}
