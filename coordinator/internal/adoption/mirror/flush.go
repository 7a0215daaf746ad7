package mirror

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

// LateWrite is the error for a group whose copy at the broker may still change, because an earlier request of the mirror may
// still arrive there.
type LateWrite struct{ Left time.Duration }

func (l LateWrite) Error() string {
	return fmt.Sprintf("the broker has not answered an earlier write of the mirror, which may arrive within %s", l.Left.Round(time.Second))
}

// lateWrite returns a LateWrite, or nil.
func (r *round) lateWrite(now time.Time) error {
	if r.note.unanswered == 0 {
		return nil
	}
	return LateWrite{max(time.UnixMilli(r.note.unanswered).Add(lateWrites).Sub(now), 0) + time.Second}
}

// flush writes all of the group's offsets to the broker and reads them back. It succeeds only if the broker then has exactly
// these offsets.
func (r *round) flush(ctx context.Context, now time.Time) error {
	if err := cmp.Or(r.describeErr, r.lateWrite(now)); err != nil {
		return err
	}
	if err := r.write(ctx, now); err != nil {
		return err
	}
	again := &round{id: r.id}
	r.broker.fetch(ctx, []*round{again})
	if again.err != nil {
		return again.err
	}
	if extra := without(again.atBroker, r.Offsets); len(extra) > 0 {
		return fmt.Errorf("the broker still has an offset for partition %d of %q, and kcoord has none", extra[0].Partition, extra[0].Topic)
	}
	for _, o := range r.Offsets {
		switch there, isThere := find(again.atBroker, o); {
		case !isThere, there.Offset != o.Offset:
			return fmt.Errorf("the broker does not show the offset %d for partition %d of %q", o.Offset, o.Partition, o.Topic)
		case there.Metadata != o.Metadata:
			return largeMetadata{o}
		}
	}
	return r.checkTopics(ctx) // older brokers identify topics by name, so they accept offsets even if the topic was just deleted and created again
}

// checkFlush predicts whether a flush would fail, and returns the likely error.
func (r *round) checkFlush(ctx context.Context, now time.Time) error {
	if err := cmp.Or(r.describeErr, r.checkTopics(ctx), r.checkMetadata(ctx)); err != nil {
		return err
	}
	if !r.Exists && r.form != missing || len(without(r.note.copies, r.Offsets)) > 0 {
		probe := &kmsg.OffsetDeleteRequest{Group: r.id}
		resp, err := probe.RequestWith(ctx, r.broker)
		if err != nil {
			return failure(probe, err)
		}
		if resp.ErrorCode == kerr.GroupAuthorizationFailed.Code {
			return missingRight{kerr.GroupAuthorizationFailed, "Delete on this group, which has outdated offsets at the broker"}
		}
	}
	return r.lateWrite(now)
}

const (
	metadataLimit        = "offset.metadata.max.bytes"
	defaultMetadataLimit = 4096
)

// largeMetadata is the error for an offset whose metadata exceeds the broker's limit.
type largeMetadata struct{ cluster.Offset }

func (l largeMetadata) Error() string {
	return fmt.Sprintf("the broker does not store the metadata for partition %d of %q: raise its %s to %d", l.Partition, l.Topic, metadataLimit, metadataLength(l.Offset))
}

// metadataLength counts UTF-16 units, like the broker.
func metadataLength(o cluster.Offset) (units int) {
	for _, r := range o.Metadata {
		units += utf16.RuneLen(r)
	}
	return units
}

// checkMetadata fails if the broker would refuse the metadata of an offset as too large. It asks the broker for the limit on
// every call, because the operator may have raised the limit after a refusal.
func (r *round) checkMetadata(ctx context.Context) error {
	longest := longestMetadata(r.Offsets)
	if longest.Metadata == "" {
		return nil
	}
	known := r.m.settings.OfBroker(ctx, cluster.Through(r.broker), r.broker.node, 0, metadataLimit)
	limit, err := strconv.Atoi(known.Values[metadataLimit])
	switch {
	case known.Err != nil && !known.IsRefused:
		return failureOf("DescribeConfigs", known.Err)
	case known.IsRefused, err != nil:
		return r.checkMetadataByCopy(longest)
	case metadataLength(longest) > limit:
		return largeMetadata{longest}
	}
	return nil
}

// checkMetadataByCopy guesses whether the broker accepts the longest metadata among a group's offsets, if the broker does not
// show its limit. It uses the offsets that the mirror has already copied to the broker. These show which lengths the broker
// accepts, and which metadata the mirror had to drop.
func (r *round) checkMetadataByCopy(longest cluster.Offset) error {
	there, _ := find(r.atBroker, longest)
	wasDropped := contains(r.atBroker, longest) && there.Metadata == ""
	if length := metadataLength(longest); length > metadataLength(longestMetadata(r.atBroker)) && (wasDropped || length > defaultMetadataLimit) {
		return fmt.Errorf("the metadata for partition %d of %q has the length %d, and may exceed the broker's %s: to check this, grant kcoord's account DescribeConfigs on the cluster",
			longest.Partition, longest.Topic, length, metadataLimit)
	}
	return nil
}

func longestMetadata(offsets []cluster.Offset) cluster.Offset {
	if len(offsets) == 0 {
		return cluster.Offset{}
	}
	return slices.MaxFunc(offsets, func(a, b cluster.Offset) int { return cmp.Compare(metadataLength(a), metadataLength(b)) })
}

// missingRight is the error for a right that kcoord's account lacks.
type missingRight struct {
	denial error
	right  string
}

func (m missingRight) Unwrap() error { return m.denial }

func (m missingRight) Error() string {
	return "kcoord's account lacks the right " + m.right + ": run kcoord check, which shows how to grant it"
}

// checkTopics checks the topics of the group's offsets. The broker that coordinates the group must know each topic, and kcoord's
// account must have the right to commit offsets for it.
func (r *round) checkTopics(ctx context.Context) error {
	req, last := &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}, map[string]int32{}
	for i, o := range r.Offsets {
		last[o.Topic] = o.Partition
		if i == 0 || r.Offsets[i-1].Topic != o.Topic {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &o.Topic})
		}
	}
	if req.Topics == nil {
		return nil
	}
	resp, err := req.RequestWith(ctx, r.broker)
	if err != nil {
		return failure(req, err)
	}
	for _, t := range resp.Topics {
		name := *cmp.Or(t.Topic, new(""))
		id, hasID := r.TopicIDs[name]
		// A broker that does not report the authorized operations sends math.MinInt32 or 0.
		mayRead := t.AuthorizedOperations == math.MinInt32 || t.AuthorizedOperations == 0 || t.AuthorizedOperations&(1<<kmsg.ACLOperationRead) != 0
		switch {
		case t.ErrorCode == kerr.TopicAuthorizationFailed.Code, !mayRead:
			return missingRight{kerr.TopicAuthorizationFailed, fmt.Sprintf("Read on the topic %q", name)}
		case len(t.Partitions) <= int(last[name]):
			return unknownTopic{name}
		case hasID && t.TopicID != [16]byte{} && t.TopicID != id:
			return fmt.Errorf("the topic %q was created again, and kcoord has not deleted its old offsets yet", name)
		}
	}
	return nil
}
