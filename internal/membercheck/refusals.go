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

// remedies returns the two ways in which a group's commits can pass the check.
func remedies(group string) string {
	return "To name the member, pass the consumer's group metadata to sendOffsetsToTransaction (sarama: AddOffsetsToTxnWithGroupMetadata). " +
		"That does not work with assign(), or in libraries such as aiokafka and kafkajs. To exempt the group, " + Exemption(group) + "."
}

// Advice returns the sentences that say how to end the refusals.
func (r *Refusals) Advice(group string) (text string) {
	switch r.Cause {
	case StaleMember:
		return "Kafka refuses such commits too, so no exemption helps. Stop that instance. " +
			"If it is the only one, let it get the consumer's group metadata again for each sendOffsetsToTransaction."
	case NotReread:
		return "With auto.offset.reset=latest it has skipped them: stop the application, and set all missing offsets with kcoord offsets reset."
	case NotRestarted:
		text = "Stop all instances of the application, and start them again, so that they read the refused records. " +
			"If the application keeps its position outside Kafka, also set the group's offsets with kcoord offsets reset while it is stopped."
	default:
		text = "Stop the application first, because it may have gone past the refused records. Then choose a remedy. " + remedies(group)
	}
	// kcoord knows only the partitions of refused commits. An application that ends at its first refusal may read others too.
	text += " With auto.offset.reset=latest, the application skips the records of every partition that has no offset."
	if r.HasNoOffset {
		text += fmt.Sprintf(" The group has no offset for %s, and may lack others.", r.Partition) +
			" So set its offsets before the next start, in all partitions that lack one, with kcoord offsets reset."
	} else {
		text += " So check with kcoord groups describe that all partitions of its input have one."
	}
	if r.IsTxnAtBroker {
		text += " The broker owns the transactional id, so also move the group there before the next start, with kcoord groups give-back --force."
	}
	return text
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
