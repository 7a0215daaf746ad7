package historystore

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// topicKind is the entity kind under which the history stores samples of a topic's start and end offsets. It is stored, so it
// never changes. In such a sample, the field partitions holds the topic's id, and the offsets are all start offsets followed by
// all end offsets.
const topicKind entity.Kind = 't'

var errNoSpace = errors.New("the disk is short of space")

// AddLogSamples stores samples of the topics' start and end offsets in one write, and waits until they are durable. Each topic's
// samples must be sorted by time.
func (k *Keeper) AddLogSamples(ctx context.Context, byTopic map[string][]history.LogSample) error {
	if k.disk.Level() >= diskspace.Blocked {
		return errNoSpace
	}
	var b Batch
	for topic, samples := range byTopic {
		for _, s := range samples {
			b.add(entity.Name{Kind: topicKind, ID: topic}, sample{at: s.At, partitions: s.TopicID[:], offsets: slices.Concat(s.Starts, s.Ends)})
		}
	}
	return k.Write(ctx, 0, &b)
}

// LogSamples returns the samples of a topic, oldest first. They include those of earlier topics with the same name.
func (k *Keeper) LogSamples(ctx context.Context, topic string) (all []history.LogSample, _ error) {
	var chunks []chunk
	err := k.stores[0].locked(ctx, func() error {
		return k.stores[0].load(entity.Name{Kind: topicKind, ID: topic}, []history.Stream{olderSamples, recentSamples}, func(r record) {
			if c, ok := parseChunk(slices.Clone(r.value)); ok {
				chunks = append(chunks, c)
			}
		})
	})
	if err != nil {
		return nil, err
	}
	expiry := k.limits(0).expiry
	for _, c := range chunks {
		for _, s := range c.appendSamples(nil) {
			if s.at < expiry {
				continue
			}
			n := len(s.offsets) / 2
			decoded := history.LogSample{At: s.at, Starts: s.offsets[:n], Ends: s.offsets[n : 2*n]}
			copy(decoded.TopicID[:], s.partitions)
			all = append(all, decoded)
		}
	}
	slices.SortStableFunc(all, func(a, b history.LogSample) int { return cmp.Compare(a.At, b.At) }) // the clock may have gone back
	return slices.CompactFunc(all, func(a, b history.LogSample) bool { return a.At == b.At }), nil
}
