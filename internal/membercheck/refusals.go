package membercheck

import (
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/history"
)

// Client is the sender of a transactional commit.
type Client struct {
	ID              string `json:"id"`
	Host            string `json:"host"`
	TransactionalID string `json:"txn"`
}

// clone returns a copy that keeps no request in memory.
func (c Client) clone() Client {
	return Client{strings.Clone(c.ID), strings.Clone(c.Host), strings.Clone(c.TransactionalID)}
}

// Cause says why commits are refused.
type Cause uint8

const (
	// NoMember is a refusal by transaction.offset.commit.legacy.
	NoMember Cause = iota + 1
	// NotRestarted means that the group is exempt now, but its refused records were not read again.
	NotRestarted
	// NotReread means that the group commits again, except in refused partitions without an offset.
	NotReread
	// StaleMember is a refusal that Kafka has too.
	StaleMember
)

// Refusals describes the refused commits of a group since the last accepted one. It is zero if there are none.
type Refusals struct {
	Cause         Cause
	Since, Last   time.Time
	Count         int64
	By            Client // of the last one
	Code          int16  // only for StaleMember
	IsTxnAtBroker bool

	// HasNoOffset means that a refused partition has no committed offset. Partition is then one of those.
	HasNoOffset bool
	Partition   entity.TopicPartition
}

// Refusals returns the refusals that need attention. It leaves out the partitions that a restarted application is about to read.
func (r *Record) Refusals() (all Refusals) {
	cause := NotReread
	for tp, p := range r.All {
		hasNoOffset := p.Accepted < 0 && p.HasRecords()
		if r.Resumed == 0 || !p.WasFetched {
			cause = NoMember
		} else if !hasNoOffset || p.IsInDoubt {
			continue
		}
		if count := r.Count - p.First + 1; count > all.Count {
			all.Count, all.Since = count, time.UnixMilli(p.Since)
		}
		if hasNoOffset && !all.HasNoOffset {
			all.HasNoOffset, all.Partition = true, tp
		}
	}
	if all.Count == 0 {
		return all
	}
	all.Cause, all.By, all.Last, all.IsTxnAtBroker = cause, r.By, time.UnixMilli(r.At), r.IsTxnAtBroker
	if cause == NotReread {
		all.Since = time.UnixMilli(r.Resumed)
	}
	return all
}

// Warning is an effect of the machine: a commit without a member was refused, or accepted by the policy "warn".
type Warning struct {
	Group    string
	By       Client
	Version  int16    // of the request
	Refusals Refusals // zero if it was accepted
	Unlogged int      // the commits since the group's previous warning
}

// Doubt is an effect of the machine: a commit may have skipped refused records.
type Doubt struct {
	Group   string
	Changes []history.Change
}

// Expire deletes the Record of a group that does not exist, if its retention time is over. The response is a group.Done.
type Expire struct{ Group string }

// Entity implements group.Request.
func (r Expire) Entity() (string, bool) { return r.Group, true }
