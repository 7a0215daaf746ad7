package compat

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	topic       = "orders"
	metadata    = "note"
	leaderEpoch = 3 // a downgrade to 2.0 loses it
	instanceID  = "reader-1"
	never       = "2147483647"
	century     = "52560000" // in minutes

	abortInterval = "transaction.abort.timed.out.transaction.cleanup.interval.ms"
)

var (
	subscription = (&kmsg.ConsumerMemberMetadata{Topics: []string{topic}}).AppendTo(nil)
	assignment   = (&kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: []int32{0}}}}).AppendTo(nil)
)

// recording is a site whose folders can be archived and opened again: one kcoord in front of a `kcoord dev`.
// The broker's folder holds the ids of the cluster and the topic.
type recording struct {
	*rig.Site
	t        *testing.T
	isQuorum bool
}

// clients holds the ids that a release gave to its clients.
type clients struct {
	Member     member
	Open, Done producer
}

type member struct {
	ID         string
	Generation int32
}

var noMember = member{Generation: -1}

type producer struct {
	Name  string
	ID    int64
	Epoch int16
}

// newRecording starts only the broker. Offsets and ids do not expire, however old the data in dir is.
func newRecording(t *testing.T, dir string, isQuorum bool) *recording {
	broker := rig.DevWith(t, rig.Settings{"data": filepath.Join(dir, "broker"), "offsets.retention.minutes": century})
	node := rig.NewGateway(broker, rig.Settings{
		"data": filepath.Join(dir, "node"), "group.initial.rebalance.delay.ms": "0", "offsets.retention.minutes": century,
		abortInterval: never, "transaction.remove.expired.transaction.cleanup.interval.ms": never,
	})
	kcoord := rig.Alone(node)
	if isQuorum {
		kcoord = rig.QuorumOf(node)
	}
	return &recording{Site: rig.NewSite(rig.Brokers{broker}, kcoord), t: t, isQuorum: isQuorum}
}

// fill starts a new node, and gives it offsets, a downgrade checkpoint, a member, and a complete and an open transaction.
func (s *recording) fill() (c clients) {
	rig.Check(s.t, s.Broker().Dev.CreateTopic(topic))
	if s.isQuorum {
		s.Node().Format("--standalone")
	}
	s.Kcoord.Start()
	s.commit("solo", noMember, 7)
	s.Kcoord.Admin("downgrade", "--to", "2.0", "--force")
	s.Kcoord.Admin("upgrade", "--to", "4.3", "--yes")
	s.Node().Stop() // moves the records so far from pebble's write-ahead log to its tables
	s.Kcoord.Start()
	s.commit("solo", noMember, 8)
	c.Member = s.join()
	s.commit("readers", c.Member, 10)
	c.Done = s.newProducer("done")
	s.begin(c.Done, c.Member, 11)
	s.end(c.Done, true)
	c.Open = s.newProducer("open")
	s.begin(c.Open, c.Member, 12)
	return c
}

// ask retries a request as a client does. The function code finds the error code in the response.
func ask[T kmsg.Response](s *recording, req kmsg.Request, code func(T) int16) (resp T) {
	s.t.Helper()
	s.Kcoord.Do(kmsg.NameForKey(req.Key()), func(leader *rig.Node) (err error) {
		if resp, err = rig.Ask[T](leader.Address, req); err != nil {
			return err
		}
		return kerr.ErrorForCode(code(resp))
	})
	return resp
}

func (s *recording) commit(group string, m member, offset int64) {
	ask(s, &kmsg.OffsetCommitRequest{
		Version: 7, Group: group, MemberID: m.ID, Generation: m.Generation,
		Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: leaderEpoch, Metadata: new(metadata)}},
		}},
	}, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

// join asks for the longest session that the embedded broker allows. A longer one would prevent a give-back.
func (s *recording) join() member {
	joined := ask(s, &kmsg.JoinGroupRequest{
		Version: 5, Group: "readers", InstanceID: new(instanceID), SessionTimeoutMillis: 300_000, RebalanceTimeoutMillis: 1_800_000,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}},
	}, func(r *kmsg.JoinGroupResponse) int16 { return r.ErrorCode })
	ask(s, &kmsg.SyncGroupRequest{
		Version: 3, Group: "readers", InstanceID: new(instanceID), MemberID: joined.MemberID, Generation: joined.Generation,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: assignment}},
	}, func(r *kmsg.SyncGroupResponse) int16 { return r.ErrorCode })
	return member{joined.MemberID, joined.Generation}
}

// newProducer asks for the shortest timeout. So a new recording is as overdue as one that is years old.
func (s *recording) newProducer(name string) producer {
	return s.newProducerWith(name, time.Millisecond)
}

func (s *recording) newProducerWith(name string, timeout time.Duration) producer {
	resp := ask(s, &kmsg.InitProducerIDRequest{Version: 1, TransactionalID: &name, TransactionTimeoutMillis: int32(timeout.Milliseconds())},
		func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	return producer{name, resp.ProducerID, resp.ProducerEpoch}
}

// begin opens a transaction with a partition and a pending offset.
func (s *recording) begin(p producer, m member, offset int64) {
	ask(s, &kmsg.AddPartitionsToTxnRequest{
		Version: 2, TransactionalID: p.Name, ProducerID: p.ID, ProducerEpoch: p.Epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{0}}},
	}, func(r *kmsg.AddPartitionsToTxnResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	ask(s, &kmsg.AddOffsetsToTxnRequest{Version: 2, TransactionalID: p.Name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: "readers"},
		func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
	ask(s, &kmsg.TxnOffsetCommitRequest{
		Version: 3, TransactionalID: p.Name, ProducerID: p.ID, ProducerEpoch: p.Epoch,
		Group: "readers", MemberID: m.ID, Generation: m.Generation, InstanceID: new(instanceID),
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: leaderEpoch, Metadata: new(metadata)}},
		}},
	}, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

// end commits or aborts a transaction, and waits for its markers.
func (s *recording) end(p producer, isCommit bool) {
	state := "CompleteAbort"
	if isCommit {
		state = "CompleteCommit"
	}
	ask(s, &kmsg.EndTxnRequest{Version: 2, TransactionalID: p.Name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Commit: isCommit},
		func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode })
	rig.Await(s.t, "the markers of "+p.Name, func() bool { return s.describe(p).State == state })
}

func (s *recording) describe(p producer) kmsg.DescribeTransactionsResponseTransactionState {
	return ask(s, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{p.Name}},
		func(r *kmsg.DescribeTransactionsResponse) int16 { return r.TransactionStates[0].ErrorCode }).TransactionStates[0]
}
