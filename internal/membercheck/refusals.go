package membercheck

import (
	"fmt"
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
	// NotRestarted means that the group is exempt now, but nobody has read its refused records again.
	NotRestarted
	// StaleMember is a refusal that Kafka has too.
	StaleMember
)

// Refusals describes the refused commits of a group since the last accepted one. It is zero if there are none.
type Refusals struct {
	Cause       Cause
	Since, Last time.Time
	Count       int64
	By          Client // of the last one
	Code        int16  // only for StaleMember

	// HasNoOffset means that a refused partition has no committed offset. Partition is then one of those.
	HasNoOffset bool
	Partition   entity.TopicPartition
}

func (r *Record) refusals() (all Refusals) {
	for tp, p := range r.All {
		if p.IsInDoubt && p.WasFetched { // its commits are accepted
			continue
		}
		if count := r.Count - p.First + 1; count > all.Count {
			all.Cause, all.By, all.Count = NoMember, r.By, count
			all.Since, all.Last = time.UnixMilli(p.Since), time.UnixMilli(r.At)
		}
		if p.Accepted < 0 && p.HasRecords() && !all.HasNoOffset {
			all.HasNoOffset, all.Partition = true, tp
		}
	}
	return all
}

const namingCall = "pass the consumer's group metadata to sendOffsetsToTransaction (sarama: AddOffsetsToTxnWithGroupMetadata)"

// Advice returns the sentences that say how to end a group's refusals.
func (c Cause) Advice(group string) string {
	switch c {
	case NoMember:
		return fmt.Sprintf("Stop the application first, because it may have gone past the refused records. Then either let it use subscribe() and not assign(), and %s. Or exempt the group: %s",
			namingCall, Exemption(group))
	case NotRestarted:
		return "Stop all instances of the application, and start them again, so that they read the refused records. " +
			"If it never fetches the group's offsets, set them with kcoord offsets reset while it is stopped"
	}
	return "Kafka refuses such commits too, so no exemption helps. Stop that instance. " +
		"If it is the only one, let it get the consumer's group metadata again for each sendOffsetsToTransaction"
}

// Warning is an effect of the machine: a commit without a member was refused, or accepted by the policy "warn".
type Warning struct {
	Group    string
	By       Client
	Version  int16 // of the request
	Cause    Cause // zero if it was accepted
	Unlogged int   // the commits since the group's previous warning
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
