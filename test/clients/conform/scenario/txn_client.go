package scenario

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/clients/conform/scenario/internal/recordset"
)

// txn is the client's view of a transactional producer.
type txn struct {
	c     *Conn
	id    string
	pid   int64
	epoch int16
}

// initID sends InitProducerId. A client without producer id and epoch passes -1.
func (c *Conn) initID(version int16, id *string, timeout time.Duration, pid int64, epoch int16) *Future {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = id, int32(timeout.Milliseconds())
	req.ProducerID, req.ProducerEpoch = pid, epoch
	return c.Send(version, req)
}

// awaitProducerID waits for an InitProducerId response, and labels a new producer id. It appends a prime to a label
// that is in use.
func awaitProducerID(f *Future, label string) *kmsg.InitProducerIDResponse {
	return WaitAnd(f, func(resp *kmsg.InitProducerIDResponse) {
		if resp.ErrorCode != 0 {
			return
		}
		for _, n := range f.c.r.labels {
			if n.value == strconv.FormatInt(resp.ProducerID, 10) {
				return
			}
			if n.name == label {
				label += "'"
			}
		}
		f.c.r.Label(label, resp.ProducerID)
	})
}

// newProducer initializes a transactional id, and labels its producer id.
func (c *Conn) newProducer(version int16, id string, timeout time.Duration, label string) *txn {
	resp := awaitProducerID(c.initID(version, &id, timeout, -1, -1), label)
	return &txn{c, id, resp.ProducerID, resp.ProducerEpoch}
}

// newProducerWhenReady is like newProducer, but first waits until it can initialize another transactional id.
func (c *Conn) newProducerWhenReady(id string) *txn {
	probe := c.r.ID("probe")
	c.r.UntilStarted("transactional ids can be initialised", func() bool {
		code := Wait[*kmsg.InitProducerIDResponse](c.initID(4, &probe, 10*time.Second, -1, -1)).ErrorCode
		if code == kerr.UnsupportedVersion.Code {
			c.r.checkCode("InitProducerId", code)
		}
		return code == 0
	})
	return c.newProducer(4, id, time.Minute, "pid")
}

// beginWithGroup returns a new producer whose open transaction contains a group.
func (c *Conn) beginWithGroup(id, label, group string) *txn {
	x := c.newProducer(4, id, time.Minute, label)
	x.addOffsets(3, group)
	return x
}

// withEpoch returns a copy of the producer with another epoch.
func (x *txn) withEpoch(epoch int16) *txn { return &txn{x.c, x.id, x.pid, epoch} }

// add sends AddPartitionsToTxn in a version up to 3.
func (x *txn) add(version int16, topics ...topicPartitions) *kmsg.AddPartitionsToTxnResponse {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = x.id, x.pid, x.epoch
	for _, entry := range topics {
		t := kmsg.NewAddPartitionsToTxnRequestTopic()
		t.Topic, t.Partitions = entry.topic.name, entry.parts
		req.Topics = append(req.Topics, t)
	}
	return Do[*kmsg.AddPartitionsToTxnResponse](x.c, version, req)
}

// batchEntry returns the producer's entry for addPartitionsBatch.
func (x *txn) batchEntry(verify bool, topics ...topicPartitions) kmsg.AddPartitionsToTxnRequestTransaction {
	tx := kmsg.NewAddPartitionsToTxnRequestTransaction()
	tx.TransactionalID, tx.ProducerID, tx.ProducerEpoch, tx.VerifyOnly = x.id, x.pid, x.epoch, verify
	for _, entry := range topics {
		t := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
		t.Topic, t.Partitions = entry.topic.name, entry.parts
		tx.Topics = append(tx.Topics, t)
	}
	return tx
}

// addPartitionsBatch sends AddPartitionsToTxn in version 4 or 5.
func (c *Conn) addPartitionsBatch(version int16, parts ...kmsg.AddPartitionsToTxnRequestTransaction) *kmsg.AddPartitionsToTxnResponse {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Transactions = parts
	return Do[*kmsg.AddPartitionsToTxnResponse](c, version, req)
}

func (x *txn) addOffsets(version int16, group string) {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = x.id, x.pid, x.epoch, group
	Do[*kmsg.AddOffsetsToTxnResponse](x.c, version, req)
}

// commit commits offsets in the transaction.
func (x *txn) commit(version int16, who committer, topics ...topicOffsets) *kmsg.TxnOffsetCommitResponse {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = x.id, x.pid, x.epoch
	req.Group, req.MemberID, req.Generation, req.InstanceID = who.group, who.member, who.generation, nullIfEmpty(who.instance)
	for _, entry := range topics {
		t := kmsg.NewTxnOffsetCommitRequestTopic()
		if version >= 6 {
			t.TopicID = entry.topic.id
		} else {
			t.Topic = entry.topic.name
		}
		for _, s := range entry.offsets {
			p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = s.partition, s.offset, s.leaderEpoch, &s.metadata
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return Do[*kmsg.TxnOffsetCommitResponse](x.c, version, req)
}

// end commits or aborts the transaction. From version 5 on, the producer adopts the epoch in the response.
func (x *txn) end(version int16, commit bool) *kmsg.EndTxnResponse {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = x.id, x.pid, x.epoch, commit
	resp := Do[*kmsg.EndTxnResponse](x.c, version, req)
	if version >= 5 && resp.ErrorCode == 0 {
		x.pid, x.epoch = resp.ProducerID, resp.ProducerEpoch
	}
	return resp
}

// awaitCompletion waits until the transaction has ended and its markers are written.
func (x *txn) awaitCompletion() {
	x.c.r.Until("the transaction of "+x.c.r.showText(x.id)+" is over", func() bool {
		s := x.c.describeTxn(x.id).TransactionStates[0].State
		return s == "Empty" || s == "CompleteCommit" || s == "CompleteAbort"
	})
}

// endAndAwait ends the transaction as in transaction.version 1, and waits for its markers.
func (x *txn) endAndAwait(commit bool) {
	x.end(3, commit)
	x.awaitCompletion()
}

// retryWhileConcurrent repeats a request while it gets CONCURRENT_TRANSACTIONS.
func (r *Run) retryWhileConcurrent(what string, try func() int16) {
	r.Until(what, func() bool {
		code := try()
		if code != 0 && code != kerr.ConcurrentTransactions.Code {
			r.Fail("%s: %s", what, showCode(code))
		}
		return code == 0
	})
}

// awaitRefusal repeats a request until it gets an error code. Kafka verifies transactions in batches, and sometimes
// returns the code of one request for the whole batch.
func (r *Run) awaitRefusal(what string, want int16, try func() int16) {
	r.Until(what+" is refused: "+showCode(want), func() bool {
		code := try()
		if code != want && code != kerr.InvalidTxnState.Code && code != kerr.TransactionAbortable.Code {
			r.Fail("%s: %s", what, showCode(code))
		}
		return code == want
	})
}

func (c *Conn) describeTxn(txid string) *kmsg.DescribeTransactionsResponse {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{txid}
	return Do[*kmsg.DescribeTransactionsResponse](c, 0, req)
}

// listTransactions sends ListTransactions, and shows the transactions of this run. A negative duration is no filter.
func (c *Conn) listTransactions(version int16, states []string, pids []int64, minDuration time.Duration,
	pattern string) *kmsg.ListTransactionsResponse {
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters, req.ProducerIDFilters, req.TransactionalIDPattern = states, pids, nullIfEmpty(pattern)
	req.DurationFilterMillis = -1
	if minDuration >= 0 {
		req.DurationFilterMillis = minDuration.Milliseconds()
	}
	f := c.Send(version, req)
	return WaitAnd(f, func(resp *kmsg.ListTransactionsResponse) {
		var own []kmsg.ListTransactionsResponseTransactionState
		for _, s := range resp.TransactionStates {
			if strings.HasPrefix(s.TransactionalID, c.r.prefix) {
				own = append(own, s)
			}
		}
		resp.TransactionStates = own
	})
}

// bumpEpoch initializes a transactional id until it reaches an epoch, and returns its producer id. It pipelines the requests.
func (c *Conn) bumpEpoch(id string, want int16) (pid int64) {
	c.r.Quiet(func() {
		for epoch := int16(-1); epoch < want; {
			futures := make([]*Future, min(400, int(want)-int(epoch)))
			for i := range futures {
				futures[i] = c.initID(4, &id, time.Minute, -1, -1)
			}
			for _, f := range futures {
				if resp := Wait[*kmsg.InitProducerIDResponse](f); resp.ErrorCode != kerr.ConcurrentTransactions.Code {
					c.r.checkCode("InitProducerId", resp.ErrorCode)
					pid, epoch = resp.ProducerID, max(epoch, resp.ProducerEpoch)
				}
			}
		}
	})
	return pid
}

// producerAtLastEpoch returns a producer whose epoch is exhausted.
func (r *Run) producerAtLastEpoch(c *Conn, id, label string) *txn {
	pid := c.bumpEpoch(id, 32766)
	r.Label(label, pid)
	r.Note("%s is in epoch 32766", label)
	return &txn{c, id, pid, 32766}
}

// reconnectProducers waits until transactions are served after a restart, and opens new connections.
func reconnectProducers(xs ...*txn) {
	for _, x := range xs {
		x.c.r.awaitTxnCoordinator(x.id)
	}
	xs[0].c.r.awaitProducerIDs()
	for _, x := range xs {
		x.c = x.c.reopen()
	}
}

// dialLeader opens a connection to the leader of a partition.
func (r *Run) dialLeader(name, topic string, partition int32) *Conn {
	var addr string
	resp := r.metadata(topic)
	for _, p := range resp.Topics[0].Partitions {
		for _, b := range resp.Brokers {
			if p.Partition == partition && p.Leader == b.NodeID {
				addr = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
			}
		}
	}
	c := r.ConnTo(name, addr)
	r.Until("the leader leads", func() bool {
		return c.fetch(topic, partition, false).ErrorCode == 0
	})
	return c
}

// fetch fetches a partition from offset 0.
func (c *Conn) fetch(topic string, partition int32, committed bool) kmsg.FetchResponseTopicPartition {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxBytes, req.SessionEpoch = -1, 1<<20, -1
	if committed {
		req.IsolationLevel = 1
	}
	t := kmsg.NewFetchRequestTopic()
	t.Topic = topic
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.PartitionMaxBytes, p.LogStartOffset = partition, 1<<20, -1
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return Do[*kmsg.FetchResponse](c, 12, req).Topics[0].Partitions[0]
}

// produce writes records in the transaction, and returns the error code. The connection must lead to the partition's
// leader.
func (x *txn) produce(c *Conn, version int16, t topicRef, partition, sequence int32, values ...string) int16 {
	var code int16
	var offset int64
	c.r.Quiet(func() {
		req := kmsg.NewPtrProduceRequest()
		req.TransactionID, req.Acks, req.TimeoutMillis = &x.id, -1, 5000
		entry := kmsg.NewProduceRequestTopic()
		entry.Topic = t.name
		pp := kmsg.NewProduceRequestTopicPartition()
		pp.Partition, pp.Records = partition, recordset.TxnBatch(x.pid, x.epoch, sequence, values...)
		entry.Partitions = append(entry.Partitions, pp)
		req.Topics = append(req.Topics, entry)
		resp := Do[*kmsg.ProduceResponse](c, version, req)
		code, offset = resp.Topics[0].Partitions[0].ErrorCode, resp.Topics[0].Partitions[0].BaseOffset
	})
	c.r.Note("%s: Produce v%d to %s-%d as %v epoch %d sequence %d: %q gets %s, offset %d",
		c.name, version, c.r.showText(t.name), partition, c.r.showProducerID(x.pid), x.epoch, sequence, values, showCode(code), offset)
	return code
}

// noteRecords notes all batches of a partition.
func (c *Conn) noteRecords(t topicRef, partition int32, committed bool) {
	var p kmsg.FetchResponseTopicPartition
	c.r.Quiet(func() { p = c.fetch(t.name, partition, committed) })
	level := "uncommitted"
	if committed {
		level = "committed"
	}
	c.r.Note("%s: Fetch of %s-%d, read_%s: %s, high watermark %d, last stable offset %d",
		c.name, c.r.showText(t.name), partition, level, showCode(p.ErrorCode), p.HighWatermark, p.LastStableOffset)
	for _, a := range p.AbortedTransactions {
		c.r.Note("  aborted: %v from %d", c.r.showProducerID(a.ProducerID), a.FirstOffset)
	}
	offsets, batches := c.r.describeBatches(p.RecordBatches)
	for i, b := range batches {
		c.r.Note("  at %d: %s", offsets[i], b)
	}
}

// describeBatches returns the first offset and a description of each batch in a Fetch response.
func (r *Run) describeBatches(raw []byte) (offsets []int64, descriptions []string) {
	d, err := recordset.Decode(raw)
	r.check(err)
	for _, b := range d.Batches {
		offsets = append(offsets, b.FirstOffset)
		descriptions = append(descriptions, fmt.Sprintf("%v epoch %d:%s", r.showProducerID(b.ProducerID), b.ProducerEpoch, b.Content))
	}
	return offsets, descriptions
}
