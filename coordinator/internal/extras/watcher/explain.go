package watcher

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/history"
)

const (
	// factTimeout limits a request to the brokers that is only needed to explain an event.
	factTimeout = 2 * time.Second
	// minRetention applies if the brokers do not show their retention time. Deleted offsets that were idle for at least this long
	// are then reported as possibly expired.
	minRetention = time.Hour
)

// facts is the part of a session that caches the brokers' answers about topics and the retention time. The session uses these
// answers to add topic ids to offsets, and to explain deletions.
type facts struct {
	settings      *cluster.SettingsCache // nil until the first use
	topicIDs      map[string]topicFact
	topicFailedAt time.Time // see findTopicID
}

// explain adds the author to an event that is about to be stored. For a deletion, it also works out the cause. __consumer_offsets
// does not show the cause, because all deletions write the same tombstones.
func (s *session) explain(ctx context.Context, d *draft, hasAuthor bool) {
	isDeletion := d.Kind == history.OffsetsDeleted || d.Kind == history.GroupDeleted
	switch {
	case hasAuthor && d.note.IsPlan:
		d.By, d.Detail, d.IsCommit, d.Presumed = d.note.By, d.note.Detail, false, (history.Actor{})
		if isDeletion {
			d.Kind = history.OffsetsDeleted
		}
	case hasAuthor:
		if d.By = d.note.By; d.By.TransactionalID != "" {
			d.Detail = ""
		}
	case !isDeletion:
	case len(d.Changes) == 0: // the broker itself removes groups without offsets
		d.Kind, d.Detail = history.GroupExpired, "or deleted: it had no offsets"
	case !slices.ContainsFunc(d.Changes, func(c history.Change) bool { return !s.isTopicDeleted(ctx, c, d.At) }):
		d.Kind, d.Detail = history.OffsetsDeleted, history.TopicDeleted.Phrase()
	case d.idleSince <= 0:
	default:
		s.explainExpiry(ctx, d)
	}
}

// explainExpiry changes an event's kind from deleted to expired if the offsets had been idle for at least the broker's retention
// time.
func (s *session) explainExpiry(ctx context.Context, d *draft) {
	const slack = time.Second // allows for the delay between a change and its record
	idle := d.At.Sub(d.idleSince.time()) + slack
	if idle < time.Minute {
		return
	}
	switch retention := s.findRetention(ctx); {
	case retention == 0 && idle >= minRetention:
		d.Detail = history.MayHaveExpired.Phrase()
	case retention == 0 || idle < retention:
	case d.Kind == history.GroupDeleted:
		d.Kind = history.GroupExpired
	default:
		d.Kind = history.OffsetsExpired
	}
}

// isTopicDeleted reports whether the topic of a deleted offset is certainly gone. The last argument is the time at which the
// offset was deleted.
func (s *session) isTopicDeleted(ctx context.Context, c history.Change, at time.Time) bool {
	var none [16]byte
	fact := s.findTopic(ctx, c.Topic, at)
	if fact.isMissing {
		hasNoLog := errors.Is(s.reason, errNoRecords) // some Kafka-compatible services never show __consumer_offsets
		return !fact.lacksLog || hasNoLog
	}
	return fact.id != none && c.Before.TopicID != none && fact.id != c.Before.TopicID
}

// findRetention returns the last known offsets.retention.minutes of a broker, or 0.
func (s *session) findRetention(ctx context.Context) time.Duration {
	const maxAge = 10 * time.Minute
	if s.settings == nil {
		s.settings = &cluster.SettingsCache{RetryAfter: maxAge} // a hanging broker must not delay each event
	}
	ctx, cancel := context.WithTimeout(ctx, factTimeout)
	defer cancel()
	return s.settings.OfBroker(ctx, s.o.Brokers, cluster.AnyBroker, maxAge, cluster.OffsetsRetentionKey).OffsetsRetention()
}
