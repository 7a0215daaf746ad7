package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// allOffsets requests all offsets of some good groups.
func (b *badRun) allOffsets(from, groups int) *kmsg.OffsetFetchRequest {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version = rawclient.FetchVersion
	for i := range groups {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group, g.MemberEpoch = fmt.Sprintf("good-%d", (from+i)%b.Groups), -1
		req.Groups = append(req.Groups, g)
	}
	return req
}

func neverRead(ctx context.Context, b *badRun, _ int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	err = w.Send(b.allOffsets(0, 20))
	wait(ctx, w)
	return err
}

// pipeline writes requests until kcoord stops reading.
func pipeline(ctx context.Context, b *badRun, _ int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	one := rawclient.Formatter.AppendRequest(nil, b.allOffsets(0, 5), 1)
	_ = w.SetDeadline(time.Now().Add(holdTime)) // an error means that the connection is already closed
	for err == nil {
		_, err = w.Write(bytes.Repeat(one, 100))
	}
	w.Close()
	return err
}

func readSlowly(ctx context.Context, b *badRun, _ int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	defer w.Close()
	if err := w.Send(b.allOffsets(0, 20)); err != nil {
		return err
	}
	for range 100 {
		if _, err := io.ReadFull(w.Conn, make([]byte, 1)); err != nil {
			return err
		}
		if !pause(ctx, 100*time.Millisecond) {
			return nil
		}
	}
	return nil
}

// repeatOn sends a request repeatedly on one connection.
func (b *badRun) repeatOn(ctx context.Context, n int, every time.Duration, ask func(w *rawclient.Conn, i int) error) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	defer w.Close()
	for i := range n {
		if err := ask(w, i); err != nil {
			return err
		}
		if !pause(ctx, every) {
			return nil
		}
	}
	return nil
}

func fetchAll(ctx context.Context, b *badRun, client int) error {
	return b.repeatOn(ctx, 100, 20*time.Millisecond, func(w *rawclient.Conn, i int) error {
		_, err := rawclient.Do(w, b.allOffsets(client*500+i, 10), kmsg.NewPtrOffsetFetchResponse())
		return err
	})
}

func describeAll(ctx context.Context, b *badRun, _ int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	defer w.Close()
	list := kmsg.NewPtrListGroupsRequest()
	list.Version = 4
	listed, err := rawclient.Do(w, list, kmsg.NewPtrListGroupsResponse())
	if err != nil {
		return err
	}
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Version = 5
	for _, g := range listed.Groups {
		req.Groups = append(req.Groups, g.Group)
	}
	_, err = rawclient.Do(w, req, kmsg.NewPtrDescribeGroupsResponse())
	return err
}

func metadataAll(ctx context.Context, b *badRun, _ int) error {
	return b.repeatOn(ctx, 100, 50*time.Millisecond, func(w *rawclient.Conn, _ int) error {
		req := kmsg.NewPtrMetadataRequest()
		req.Version = 9
		_, err := rawclient.Do(w, req, kmsg.NewPtrMetadataResponse())
		return err
	})
}

// recordsRequest returns a request for a topic's records from an offset on.
func recordsRequest(topic string, offset int64, wait time.Duration) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = 11, int32(wait.Milliseconds()), 1, 4<<20, -1
	t := kmsg.NewFetchRequestTopic()
	t.Topic = topic
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 4<<20
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

func recordsUnread(ctx context.Context, b *badRun, _ int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	for range 20 {
		if err = w.Send(recordsRequest(topicName, 0, time.Second)); err != nil {
			break
		}
	}
	wait(ctx, w)
	return err
}

func waitAndDisconnect(ctx context.Context, b *badRun, _ int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	defer w.Close()
	return w.Send(recordsRequest(topicName, 16, 30*time.Second))
}

func halfProduce(ctx context.Context, b *badRun, _ int) error {
	f := rawclient.Formatter.AppendRequest(nil, produceRequest(topicName, make([]byte, 100<<10)), 1)
	return bytesAndWait(f[:len(f)/2])(ctx, b, 0)
}

func produceGarbage(ctx context.Context, b *badRun, _ int) error {
	return bytesAndRead(framed(append([]byte{0, 0, 0, 9, 0, 0, 0, 1, 0, 1, 'x', 0, 0, 0, 1}, b.randomBytes(1000)...)))(ctx, b, 0)
}

// produceRequest returns a request with one batch of one record.
func produceRequest(topic string, value []byte) *kmsg.ProduceRequest {
	now := time.Now().UnixMilli()
	records := recordbatch.Encode(nil, recordbatch.Header{
		LeaderEpoch: -1, BaseTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1,
	}, []recordbatch.Record{{Timestamp: now, Value: value}})
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, 1, 10_000
	t := kmsg.NewProduceRequestTopic()
	t.Topic = topic
	p := kmsg.NewProduceRequestTopicPartition()
	p.Records = records
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

var errUnexpected = errors.New("soak: unexpected response")
