package historystore

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/codec/varint"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/wait"
)

// topicStream has a record in the first shard for each history.StreamsTopic. The key ends with the topic's name. The value has
// the topic's id, and a varint for each timestamp. These records are needed because groups have no offsets in changelog topics,
// so their events cannot show that such a topic was deleted.
const topicStream history.Stream = 'i'

// StreamsTopics returns the known internal topics of Streams applications whose names have a prefix, including deleted ones.
func (k *Keeper) StreamsTopics(prefix string) (map[string]history.StreamsTopic, error) {
	all := map[string]history.StreamsTopic{}
	from := topicKey(prefix)
	nameAt := len(from) - len(prefix)
	err := k.stores[0].scan(from, from, func(key, value []byte) error {
		var t history.StreamsTopic
		r := varint.Reader{Rest: value}
		copy(t.ID[:], r.Bytes(len(t.ID)))
		for _, at := range timesOf(&t) {
			*at = time.UnixMilli(r.Int()).UTC()
		}
		if !r.IsDamaged {
			all[string(key[nameAt:])] = t
		}
		return nil
	})
	return all, err
}

func topicKey(name string) []byte { return append(topicStream.Prefix(), name...) }

func timesOf(t *history.StreamsTopic) []*time.Time {
	return []*time.Time{&t.SeenAt, &t.GoneAt, &t.FormerGoneAt}
}

func topicRecord(name string, t history.StreamsTopic) history.Record {
	value := slices.Clone(t.ID[:])
	for _, at := range timesOf(&t) {
		value = binary.AppendVarint(value, at.UnixMilli())
	}
	return history.Record{Key: topicKey(name), Value: value}
}

// FollowTopics records changes to the internal topics of Streams applications until the context ends. It sends nothing to the
// brokers. If catalog is nil, it returns at once.
func (k *Keeper) FollowTopics(ctx context.Context, catalog func() *group.Catalog) {
	if catalog == nil || !k.recording.isOn {
		return
	}
	var stored *group.Catalog
	for ctx.Err() == nil {
		delay := time.Second
		if current := catalog(); current != nil && current != stored && k.disk.Level() < diskspace.Blocked {
			if err := k.storeTopics(ctx, current); err != nil {
				k.report(ctx, err, "the internal topics of Streams applications could not be added to the history")
				delay = time.Minute
			} else {
				stored = current
				k.topicsSince.CompareAndSwap(0, time.Now().UnixMilli())
			}
		}
		_ = wait.Sleep(ctx, delay) // the loop ends with the context
	}
}

func (k *Keeper) storeTopics(ctx context.Context, catalog *group.Catalog) error {
	const topicsPerStep = 2000
	known, err := k.StreamsTopics("")
	if err != nil {
		return err
	}
	for some := range slices.Chunk(topicChanges(known, catalog, k.limits(0)), topicsPerStep) {
		if err := k.stores[0].put(ctx, some); err != nil {
			return err
		}
	}
	return nil
}

// topicChanges returns the writes that bring the stored list of Kafka Streams topics (known) up to date with the cluster's
// current topics (catalog).
func topicChanges(known map[string]history.StreamsTopic, catalog *group.Catalog, l limits) (writes []history.Record) {
	now := time.UnixMilli(l.now)
	for topic := range catalog.All() {
		t, isKnown := known[topic.Name]
		switch {
		case !history.IsStreamsTopic(topic.Name), isKnown && t.ID == topic.ID && t.GoneAt.IsZero():
			continue
		case !isKnown:
			t = history.StreamsTopic{ID: topic.ID, SeenAt: now}
		case t.ID == topic.ID && t.ID != [16]byte{}: // the topic was not deleted, but only hidden from kcoord's account
			t.GoneAt = time.Time{}
		default:
			t = history.StreamsTopic{ID: topic.ID, SeenAt: now, FormerGoneAt: cmp.Or(t.GoneAt, now)}
		}
		writes = append(writes, topicRecord(topic.Name, t))
	}
	for name, t := range known {
		switch _, exists := catalog.ByName(name); {
		case exists:
		case t.GoneAt.IsZero():
			t.GoneAt = now
			writes = append(writes, topicRecord(name, t))
		case t.GoneAt.UnixMilli() < l.expiry:
			writes = append(writes, history.Record{Key: topicKey(name)})
		}
	}
	return writes
}
