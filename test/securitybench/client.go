//go:build linux

package main

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/rawclient"
)

const (
	user       = "alice" // also the password
	topic      = "bench"
	partitions = 10 // in each commit
)

// client is a connection with its own group and transactional id.
type client struct {
	conn     *rawclient.Conn
	id       string
	offset   int64
	producer int64
	epoch    int16
}

// ask sends a request, and repeats it after errors that a real client would retry.
func ask[T kmsg.Response](conn *rawclient.Conn, req kmsg.Request, errorCode func(T) int16) error {
	for began := time.Now(); ; time.Sleep(2 * time.Millisecond) {
		resp, err := rawclient.Do(conn, req, req.ResponseKind().(T))
		if err == nil {
			err = kerr.ErrorForCode(errorCode(resp))
		}
		if err == nil {
			return nil
		}
		if !kerr.IsRetriable(err) && !errors.Is(err, kerr.ConcurrentTransactions) || time.Since(began) > time.Minute {
			return fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), err)
		}
	}
}

// prepareBroker creates the user's ACLs, the topic, and the topics of Kafka's coordinators.
func prepareBroker(address string) error {
	conn, err := rawclient.Dial(address)
	if err != nil {
		return err
	}
	defer conn.Close()
	acls := &kmsg.CreateACLsRequest{Version: 2}
	for _, resource := range []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeTransactionalId} {
		acls.Creations = append(acls.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: resource, ResourceName: "bench", ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed,
			Principal: "User:" + user, Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow,
		})
	}
	topics := &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 50_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: partitions, ReplicationFactor: 1}}}
	found := func(r *kmsg.FindCoordinatorResponse) int16 { return r.ErrorCode }
	return cmp.Or(
		ask(conn, acls, func(r *kmsg.CreateACLsResponse) int16 { return r.Results[0].ErrorCode }),
		ask(conn, topics, func(r *kmsg.CreateTopicsResponse) int16 { return r.Topics[0].ErrorCode }),
		ask(conn, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "bench"}, found),
		ask(conn, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "bench", CoordinatorType: 1}, found),
	)
}

func connect(s *server, id string, config *tls.Config) (*client, error) {
	conn, err := rawclient.Dial(s.address)
	if err != nil {
		return nil, err
	}
	if strings.HasSuffix(s.protocol, "SSL") {
		conn = rawclient.New(tls.Client(conn.Conn, config))
	}
	if strings.HasPrefix(s.protocol, "SASL") {
		if err := logIn(conn); err != nil {
			return nil, err
		}
	}
	c := &client{conn: conn, id: id}
	req := &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &id, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
	return c, ask(conn, req, func(r *kmsg.InitProducerIDResponse) int16 {
		c.producer, c.epoch = r.ProducerID, r.ProducerEpoch
		return r.ErrorCode
	})
}

// logIn authenticates with PLAIN. It also checks that the server enforces ACLs, because the results must include that
// cost.
func logIn(conn *rawclient.Conn) error {
	if err := cmp.Or(
		ask(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}, func(r *kmsg.SASLHandshakeResponse) int16 { return r.ErrorCode }),
		ask(conn, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("\x00" + user + "\x00" + user)},
			func(r *kmsg.SASLAuthenticateResponse) int16 { return r.ErrorCode }),
	); err != nil {
		return err
	}
	if err := (&client{conn: conn, id: "forbidden"}).commit(); !errors.Is(err, kerr.GroupAuthorizationFailed) {
		return cmp.Or(err, errors.New("the server accepts commits without rights"))
	}
	return nil
}

func (c *client) commit() error {
	c.offset++
	req := rawclient.CommitRequest(c.id, "", -1, topic, 0, partitions, c.offset, nil)
	return ask(c.conn, req, func(r *kmsg.OffsetCommitResponse) (code int16) {
		for _, p := range r.Topics[0].Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
		return code
	})
}

// transact commits one offset in a transaction of version 1.
func (c *client) transact() error {
	c.offset++
	add := &kmsg.AddOffsetsToTxnRequest{Version: 3, TransactionalID: c.id, ProducerID: c.producer, ProducerEpoch: c.epoch, Group: c.id}
	offsets := &kmsg.TxnOffsetCommitRequest{
		Version: 3, TransactionalID: c.id, ProducerID: c.producer, ProducerEpoch: c.epoch, Group: c.id, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: c.offset}}}},
	}
	end := &kmsg.EndTxnRequest{Version: 3, TransactionalID: c.id, ProducerID: c.producer, ProducerEpoch: c.epoch, Commit: true}
	return cmp.Or(
		ask(c.conn, add, func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode }),
		ask(c.conn, offsets, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }),
		ask(c.conn, end, func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode }),
	)
}
