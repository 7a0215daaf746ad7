package inspect

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// Selection has the partitions that a request names. If it is empty, it selects all partitions. A topic without
// partitions selects all of its partitions.
type Selection []entity.TopicPartitions

// Has reports whether a partition is selected.
func (s Selection) Has(topic string, partition int32) bool {
	for _, t := range s {
		if t.Topic == topic && (len(t.Partitions) == 0 || slices.Contains(t.Partitions, partition)) {
			return true
		}
	}
	return len(s) == 0
}

// Topics returns the names of the topics.
func (s Selection) Topics() (names []string) {
	for _, t := range s {
		names = append(names, t.Topic)
	}
	return names
}

// SelectPartitions removes the changes of unwanted partitions, and the events that had only such changes. The deletion of a group
// stays, because it concerns all partitions.
func SelectPartitions(events []history.Event, wanted Selection) (kept []history.Event) {
	if len(wanted) == 0 {
		return events
	}
	for _, e := range events {
		had := len(e.Changes)
		e.Changes = slices.DeleteFunc(slices.Clone(e.Changes), func(c history.Change) bool { return !wanted.Has(c.Topic, c.Partition) })
		if len(e.Changes) > 0 || had == 0 || e.Kind == history.GroupDeleted || e.Kind == history.GroupExpired {
			kept = append(kept, e)
		}
	}
	return kept
}

// CheckPartition returns an error if a partition does not exist, or if the broker could not describe its topic.
func CheckPartition(topics kadm.TopicDetails, p entity.TopicPartition) error {
	topic := topics[p.Topic]
	switch _, ok := topic.Partitions[p.Number]; {
	case topic.Err != nil && topic.Err != kerr.UnknownTopicOrPartition: //nolint:errorlint // kadm does not wrap it
		return status.Errorf(codes.Unavailable, "%s: %v", p.Topic, topic.Err)
	case !ok:
		return status.Errorf(codes.NotFound, "the broker has no partition %s-%d", p.Topic, p.Number)
	}
	return nil
}
