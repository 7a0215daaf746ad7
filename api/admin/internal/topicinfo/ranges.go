package topicinfo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/panics"
)

// Ranges returns the ranges of all partitions of some topics. It leaves out topics that do not exist. If it fails
// for some partitions, it returns the other ones and an error.
func (c *Client) Ranges(ctx context.Context, topics []string) (lag.Ranges, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	ids, failed := c.existing(ctx, topics)
	topics = slices.Collect(maps.Keys(ids))
	if len(topics) == 0 {
		return nil, failed
	}
	// Ask for the start and end offsets concurrently. Otherwise a silent broker would let the first request use up the whole
	// timeout.
	var (
		starts   kadm.ListedOffsets
		startErr error
		wg       sync.WaitGroup
	)
	wg.Go(func() {
		startErr = panics.Try(func() (err error) {
			starts, err = c.client.ListStartOffsets(ctx, topics...)
			return err
		})
	})
	ends, endErr := c.client.ListEndOffsets(ctx, topics...)
	wg.Wait()
	failed = cmp.Or(Explain(endErr), Explain(startErr), failed)
	ranges := lag.Ranges{}
	for topic, partitions := range ends {
		for p, end := range partitions {
			start, ok := starts.Lookup(topic, p)
			if err := errors.Join(end.Err, start.Err); err != nil || !ok {
				if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
					failed = fmt.Errorf("%s-%d: %w", topic, p, err)
				}
				continue
			}
			if ranges[topic] == nil {
				ranges[topic] = map[int32]lag.Range{}
			}
			// The start offset may have been read later than the end offset, so it can be higher.
			ranges[topic][p] = lag.Range{Start: start.Offset, End: max(end.Offset, start.Offset), TopicID: ids[topic], LeaderEpoch: end.LeaderEpoch}
		}
	}
	return ranges, failed
}

// SharedRanges is like Ranges, but concurrent calls share their requests. The result may have more topics, and must not be changed.
func (c *Client) SharedRanges(ctx context.Context, topics []string) (lag.Ranges, error) {
	return c.sharedRanges.do(ctx, topics, c.Ranges)
}

// existing returns the ids of those topics that the brokers describe. It also returns an error if they refuse to describe some.
// The topics need this check because a member's assignment can name any topic, and one illegal or forbidden topic makes kadm fail
// for all of them.
func (c *Client) existing(ctx context.Context, topics []string) (found map[string][16]byte, failed error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range topics {
		if entity.IsTopicName(name) {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
	}
	if req.Topics == nil {
		return nil, nil
	}
	resp, err := c.Metadata(ctx, req)
	if err != nil {
		return nil, Explain(err)
	}
	found = map[string][16]byte{}
	for _, t := range resp.Topics {
		switch {
		case t.Topic == nil, t.ErrorCode == kerr.UnknownTopicOrPartition.Code:
		case t.ErrorCode == 0:
			found[*t.Topic] = t.TopicID
		default:
			failed = fmt.Errorf("%s: %w", *t.Topic, kerr.ErrorForCode(t.ErrorCode))
		}
	}
	return found, failed
}

// OffsetsAt returns the offset of the first record at or after a time, for each partition. If there is no such record,
// it returns the end of the partition.
func (c *Client) OffsetsAt(ctx context.Context, millis int64, topics []string) (kadm.ListedOffsets, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	found, err := c.client.ListOffsetsAfterMilli(ctx, millis, topics...)
	return found, Explain(err)
}
