package demo

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

const (
	group           = "billing"
	topic           = "orders" // has one partition
	transactionalID = "invoicer"

	timeoutMillis = 15 * 60 * 1000 // the timeout of sessions, rebalances, transactions and requests
)

// client sends Kafka's requests, one at a time.
type client struct {
	id        string
	addresses []string // the first is the address that gave the latest response
}

func newClient(id string, addresses ...string) *client { return &client{id: id, addresses: addresses} }

// ask sends a request and returns the response. If the response has an error code, ask also returns it as an error. After a lost
// connection or a retriable error, it tries the client's next address.
func ask[R kmsg.Response](ctx context.Context, c *client, req kmsg.Request, errorCode func(R) int16) (resp R, err error) {
	var refusal error
	err = until(ctx, func() error {
		resp = req.ResponseKind().(R)
		err := c.exchange(ctx, req, resp)
		if err == nil {
			err = kerr.ErrorForCode(errorCode(resp))
			if !kerr.IsRetriable(err) && !errors.Is(err, kerr.ConcurrentTransactions) {
				refusal = err
				return nil
			}
		}
		c.addresses = append(c.addresses[1:], c.addresses[0])
		return err
	})
	if err == nil {
		err = refusal
	}
	if err != nil {
		return resp, fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), err)
	}
	return resp, nil
}

// exchange sends a request once, on a new connection.
func (c *client) exchange(ctx context.Context, req kmsg.Request, resp kmsg.Response) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.addresses[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.id))
	if _, err := conn.Write(formatter.AppendRequest(nil, req, 0)); err != nil {
		return err
	}
	var head struct{ Size, CorrelationID int32 }
	if err := binary.Read(conn, binary.BigEndian, &head); err != nil {
		return fmt.Errorf("no response: %w", err)
	}
	body, err := io.ReadAll(io.LimitReader(conn, int64(head.Size)-4))
	if err != nil {
		return err
	}
	return wire.DecodeResponse(resp, body)
}

func (c *client) createTopic(ctx context.Context) error {
	req := &kmsg.CreateTopicsRequest{
		Version: 5, TimeoutMillis: timeoutMillis,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}},
	}
	_, err := ask(ctx, c, req, func(r *kmsg.CreateTopicsResponse) int16 { return r.Topics[0].ErrorCode })
	if errors.Is(err, kerr.TopicAlreadyExists) { // an earlier attempt of this request has created the topic
		return nil
	}
	return err
}

// commit commits an offset of the group.
func (c *client) commit(ctx context.Context, as member, offset int64) error {
	partitions := []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}
	req := &kmsg.OffsetCommitRequest{
		Version: 8, Group: group, MemberID: as.id, Generation: as.generation,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: partitions}},
	}
	_, err := ask(ctx, c, req, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	return err
}

// expectOffset checks the group's committed offset. It waits while a transaction has a pending one.
func (c *client) expectOffset(ctx context.Context, want int64) error {
	req := &kmsg.OffsetFetchRequest{
		Version: 7, Group: group, RequireStable: true,
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}},
	}
	resp, err := ask(ctx, c, req, func(r *kmsg.OffsetFetchResponse) int16 {
		if r.ErrorCode != 0 {
			return r.ErrorCode
		}
		return r.Topics[0].Partitions[0].ErrorCode
	})
	if err != nil {
		return err
	}
	if got := resp.Topics[0].Partitions[0].Offset; got != want {
		return fmt.Errorf("the committed offset is %d instead of %d", got, want)
	}
	return nil
}
