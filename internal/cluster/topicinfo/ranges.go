package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/lags"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/lag/timeline"
	"github.com/kcoord/kcoord/internal/panics"
)

// logRanges returns the ranges of all partitions of some topics. It leaves out topics that do not exist. If it fails
// for some partitions, it returns the other ones and an error.
func (b *Broker) logRanges(ctx context.Context, topics []string) (lag.Ranges, error) {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	ids, failed := b.existing(ctx, topics)
	topics = slices.Collect(maps.Keys(ids))
	if len(topics) == 0 {
		return nil, failed
	}
	// Both requests run at once, because a broker that does not answer uses up the time of the first.
	var (
		starts   kadm.ListedOffsets
		startErr error
		wg       sync.WaitGroup
	)
	wg.Go(func() {
		startErr = panics.Try(func() (err error) {
			starts, err = b.client.ListStartOffsets(ctx, topics...)
			return err
		})
	})
	ends, endErr := b.client.ListEndOffsets(ctx, topics...)
	wg.Wait()
	failed = cmp.Or(brokerError(endErr), brokerError(startErr), failed)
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
			ranges[topic][p] = lag.Range{Start: start.Offset, End: end.Offset, TopicID: ids[topic], LeaderEpoch: end.LeaderEpoch}
		}
	}
	return ranges, failed
}

// addLogRanges sets the start offset, the end offset and the lag of each partition. If some of them are unknown, it
// returns the reason.
func addLogRanges(ctx context.Context, b *Broker, offsets []*adminpb.PartitionOffset) (unknown string) {
	_, unknown = addLags(ctx, b, offsets)
	return unknown
}

// addLags is like addLogRanges, and also returns the ranges of all partitions of the topics.
func addLags(ctx context.Context, b *Broker, offsets []*adminpb.PartitionOffset) (_ lag.Ranges, unknown string) {
	topics := map[string]bool{}
	for _, o := range offsets {
		topics[o.Topic] = true
	}
	logs, err := b.logRanges(ctx, slices.Sorted(maps.Keys(topics)))
	now := time.Now().UnixMilli()
	lines := b.lines(ctx, logs, offsets, now)
	watched := map[timeline.Partition]*timeline.Line{} // only the computation for all groups sees offsets before they are deleted
	for _, o := range offsets {
		p := timeline.Partition{Topic: o.Topic, Number: o.Partition}
		log, ok := logs[o.Topic][o.Partition]
		if !ok {
			continue
		}
		setLag(o, log, lines[p], now)
		if o.Offset >= 0 && o.Offset < log.Start && !o.GetUnsubscribed() {
			if watched[p] == nil {
				watched[p] = b.allAges.Known(p, log)
			}
			o.LostRecords = lags.IfAny(lag.Of(o.Offset, log, watched[p], now).Lost())
		}
	}
	return logs, errorText(err)
}

// otherPartitions returns the partitions with records that the offsets of a group lack, in the topics that it reads.
func otherPartitions(logs lag.Ranges, offsets []*adminpb.PartitionOffset) (others []*adminpb.PartitionOffset) {
	read := partitionSet{}
	for _, o := range offsets {
		if !o.GetUnsubscribed() { // this holds for all partitions of a topic, or for none
			read.add(o.Topic, o.Partition)
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(read)) {
		for _, n := range slices.Sorted(maps.Keys(logs[topic])) {
			if log := logs[topic][n]; log.End > log.Start && !read[topic][n] {
				others = append(others, &adminpb.PartitionOffset{Topic: topic, Partition: n, Offset: -1, LeaderEpoch: -1, StartOffset: &log.Start, EndOffset: &log.End})
			}
		}
	}
	return others
}

// setLag sets the range and the lag of a partition. The line may be nil.
func setLag(o *adminpb.PartitionOffset, log lag.Range, line *timeline.Line, now int64) {
	o.StartOffset, o.EndOffset = &log.Start, &log.End
	if o.Offset < 0 {
		return
	}
	if o.GetUnsubscribed() {
		o.Lag, o.LagSeconds = new(int64), new(float64)
		return
	}
	total := lag.Of(o.Offset, log, line, now)
	records, _ := total.Lag()
	o.Lag, o.LagSeconds = new(min(records, log.End-o.Offset)), total.Seconds()
	if records > 0 && line != nil && line.IsDenied() {
		o.ReadDenied = new(true)
	}
}

// lines searches the partitions in which some offsets lag.
func (b *Broker) lines(ctx context.Context, logs lag.Ranges, offsets []*adminpb.PartitionOffset, now int64) map[timeline.Partition]*timeline.Line {
	if b.SkipAges {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, b.timeout/2)
	defer cancel()
	behind := map[timeline.Partition][]int64{}
	for _, o := range offsets {
		if log := logs[o.Topic][o.Partition]; o.Offset >= 0 && max(o.Offset, log.Start) < log.End && !o.GetUnsubscribed() {
			p := timeline.Partition{Topic: o.Topic, Number: o.Partition}
			behind[p] = append(behind[p], o.Offset)
		}
	}
	var queries []timeline.Query
	for p, offsets := range behind {
		slices.Sort(offsets)
		log := logs[p.Topic][p.Number]
		queries = append(queries, timeline.Query{Partition: p, Log: log, Ages: []timeline.Moment{{At: now, End: log.End, Offsets: offsets}}})
	}
	lines := map[timeline.Partition]*timeline.Line{}
	for i, line := range b.someAges.Find(ctx, queries) {
		lines[queries[i].Partition] = line
	}
	return lines
}

// existing returns the ids of those topics that the brokers describe, and an error if they refuse some. Members may be
// assigned any topics, and kadm fails for all topics if one is illegal or forbidden.
func (b *Broker) existing(ctx context.Context, topics []string) (found map[string][16]byte, failed error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range topics {
		if entity.IsTopicName(name) {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
	}
	if req.Topics == nil {
		return nil, nil
	}
	resp, err := b.metadata(ctx, req)
	if err != nil {
		return nil, brokerError(err)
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

// metadata returns the first response of any broker. While there is none, it repeats the request, which the client then
// sends to its next broker.
func (b *Broker) metadata(ctx context.Context, req *kmsg.MetadataRequest) (*kmsg.MetadataResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		resp *kmsg.MetadataResponse
		err  error
	}
	first := make(chan result, 1)
	for {
		go func(req kmsg.MetadataRequest) { // a copy, because the client sets the version
			var resp *kmsg.MetadataResponse
			err := panics.Try(func() (err error) {
				resp, err = b.raw.RequestCachedMetadata(ctx, &req, 0)
				return err
			})
			select {
			case first <- result{resp, err}:
			default:
			}
		}(*req)
		select {
		case r := <-first:
			return r.resp, r.err
		case <-time.After(b.timeout / 10):
		}
	}
}
