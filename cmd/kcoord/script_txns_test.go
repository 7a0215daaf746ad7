package main

import (
	"context"
	"fmt"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/embedded"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// Commands of scripts for transactions:
//
//	begin ID TOPIC          begin a transaction, write a record to partition 0, and leave the transaction open
//	pending ID GROUP TOPIC  begin a transaction, add an offset of the group, and leave the transaction open
//	! pending …             the same, but the offset must be refused
//	takeover ID             initialize another producer with the same transactional id
//	embedded-broker         start a broker at $BROKER that advertises $FRONT, and describes the producers of kcoord

func beginTxn(ts *testscript.TestScript, _ bool, args []string) {
	c := scriptClient(ts, kgo.TransactionalID(unescape(ts, args[0])), kgo.ClientID("payer"))
	ts.Defer(c.Close)
	ts.Check(c.BeginTransaction())
	ts.Check(c.ProduceSync(context.Background(), &kgo.Record{Topic: args[1], Value: []byte("v")}).FirstErr())
	id, epoch, err := c.ProducerID(context.Background())
	ts.Check(err)
	ts.Setenv("PRODUCER", fmt.Sprint(id))
	ts.Setenv("EPOCH", fmt.Sprint(epoch))
}

func pendingOffset(ts *testscript.TestScript, isRefused bool, args []string) {
	id, group, topic := args[0], args[1], args[2]
	ctx := context.Background()
	c := scriptClient(ts, kgo.TransactionalID(id))
	ts.Defer(c.Close)
	producer, epoch, err := c.ProducerID(ctx)
	ts.Check(err)
	topics, err := kadm.NewClient(c).ListTopics(ctx, topic)
	ts.Check(err)
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = id, producer, epoch, group
	added, err := add.RequestWith(ctx, c)
	ts.Check(err)
	ts.Check(kerr.ErrorForCode(added.ErrorCode))
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group, req.Generation = id, producer, epoch, group, -1
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, TopicID: topics[topic].ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}}
	if len(args) > 3 {
		_, err := fmt.Sscan(args[3], &req.Topics[0].Partitions[0].Offset)
		ts.Check(err)
	}
	resp, err := req.RequestWith(ctx, c)
	ts.Check(err)
	if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); (err != nil) != isRefused {
		ts.Fatalf("the result of the commit is %v", err)
	}
}

func takeOver(ts *testscript.TestScript, _ bool, args []string) {
	c := scriptClient(ts, kgo.TransactionalID(args[0]), kgo.ClientID("successor"))
	ts.Defer(c.Close)
	_, _, err := c.ProducerID(context.Background())
	ts.Check(err)
}

// unescape replaces escapes like \\x1b, because scripts cannot contain control characters.
func unescape(ts *testscript.TestScript, s string) string {
	var out string
	if _, err := fmt.Sscanf(`"`+s+`"`, "%q", &out); err != nil {
		ts.Check(err)
	}
	return out
}

// startEmbeddedBroker is like the command broker. Its broker also reports kcoord's transactions as open.
func startEmbeddedBroker(ts *testscript.TestScript, _ bool, _ []string) {
	front := freeport.Address()
	b, err := embedded.Start(embedded.Options{Advertised: front, AutoCreateTopics: true})
	ts.Check(err)
	ts.Defer(b.Close)
	conn, err := b.Dial(context.Background())
	ts.Check(err)
	ts.Check(conn.Close())
	ts.Setenv("FRONT", front)
	ts.Setenv("BROKER", conn.RemoteAddr().String())
}
