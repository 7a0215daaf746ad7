package plans

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/text/table"
)

// checkStreamsState adds a risk if internal topics of a Streams application were deleted after it committed the offsets to
// restore. Its state stores then lack the records before these offsets, whichever partitions the plan selects.
func (p *restorePlanner) checkStreamsState(targets map[entity.TopicPartition]restore.Target) error {
	since := reachedAt(targets)
	if since.IsZero() {
		return nil
	}
	internal := p.internalTopics(since)
	deleted, err := p.deletedAmong(internal, since)
	if err != nil {
		return err
	}
	wasKnown := false
	for _, t := range p.StreamsTopics {
		wasKnown = wasKnown || t.SeenAt.Before(since)
	}
	wasKnown = wasKnown && !p.clock.MayBeTooLate(since)
	wasFollowed := 0 < p.TopicsSince && p.TopicsSince < since.UnixMilli() && !p.clock.MayBeTooLate(since)
	switch {
	case deleted != nil:
		names := table.List(deleted, len(deleted), 5, func(name string) string { return name })
		p.risks = append(p.risks, risk{
			cause:  fmt.Sprintf("topics that are named like internal topics of a Streams application %q were deleted (%s), and that application would go on from the old offsets without its state", p.group, names),
			advice: "if the topics belong to this group, let it read its input from the start, which computes the state again",
		})
	case wasKnown, len(internal) == 0 && !p.hasStreamsMetadata():
	case wasFollowed && len(internal) == 0:
		p.warn("the group seems to be a Streams application without state: kcoord has seen no changelog topics, but it misses those that an ACL hides")
	default:
		p.risks = append(p.risks, risk{
			cause:  fmt.Sprintf("group %q seems to be a Streams application, and kcoord cannot tell whether changelog topics were deleted since it had these offsets", p.group),
			advice: "after kafka-streams-application-reset, let it read its input from the start, or it would go on with empty state stores",
		})
	}
	return nil
}

// reachedAt returns the time by which the group had committed all the offsets to restore. It returns the zero time if none of
// these offsets is above 0.
func reachedAt(targets map[entity.TopicPartition]restore.Target) (latest time.Time) {
	for _, t := range targets {
		at := t.KnownAt
		if !t.Committed.IsZero() && t.Committed.Before(at) {
			at = t.Committed
		}
		if t.Offset > 0 && at.After(latest) {
			latest = at
		}
	}
	return latest
}

// internalTopics returns the internal topics that the group has had since a time, each with its earliest known id.
func (p *restorePlanner) internalTopics(since time.Time) map[string][16]byte {
	ids, prefix := map[string][16]byte{}, p.group+"-"
	add := func(name string, id [16]byte) {
		if strings.HasPrefix(name, prefix) && history.IsStreamsTopic(name) && ids[name] == [16]byte{} {
			ids[name] = id
		}
	}
	for _, e := range p.Events {
		for _, c := range e.Changes {
			if !e.At.Before(since) {
				add(c.Topic, c.Before.TopicID)
			}
		}
	}
	for name, t := range p.StreamsTopics {
		if t.GoneAt.IsZero() || !t.GoneAt.Before(since) {
			add(name, t.ID)
		}
	}
	for tp := range p.current {
		add(tp.Topic, [16]byte{})
	}
	return ids
}

// deletedAmong returns the topics that were deleted since a time, even if they exist again. It also asks the brokers, because
// the history learns of a deletion a little later.
func (p *restorePlanner) deletedAmong(ids map[string][16]byte, since time.Time) (deleted []string, _ error) {
	if len(ids) == 0 {
		return nil, nil
	}
	topics, err := p.Topics(slices.Collect(maps.Keys(ids)))
	if status.Code(err) == codes.PermissionDenied {
		p.risks = append(p.risks, risk{"kcoord's account may not check that the internal topics of the Streams application still exist", "give it the right Describe on them"})
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	deletedAt := restore.TopicDeletions(p.Events)
	for _, name := range slices.Sorted(maps.Keys(ids)) {
		now, exists := topics[name]
		wasSeen := !deletedAt[name].Before(since) || !p.StreamsTopics[name].FormerGoneAt.Before(since)
		if wasSeen || !exists || restore.IdentityOf(ids[name], now.ID) == restore.OtherTopic {
			deleted = append(deleted, name)
		}
	}
	return deleted, nil
}

func (p *restorePlanner) hasStreamsMetadata() bool {
	has := func(c history.Change) bool {
		return isStreamsMetadata(c.Before.Metadata) || isStreamsMetadata(c.After.Metadata)
	}
	return slices.ContainsFunc(p.Events, func(e history.Event) bool { return slices.ContainsFunc(e.Changes, has) })
}

// isStreamsMetadata recognizes the metadata that Kafka Streams commits: the version 1 or 2 and the partition's time, in Base64.
// Version 2 may add a map. The length matters, because franz-go commits its member id, which can be 16 random bytes in Base64.
func isStreamsMetadata(metadata string) bool {
	const withTime, withMap = 9, 9 + 16
	b, err := base64.StdEncoding.DecodeString(metadata)
	if err != nil || len(b) < withTime {
		return false
	}
	version := b[0]
	if len(b) == withTime {
		return version == 1 || version == 2
	}
	return version == 2 && len(b) >= withMap
}
