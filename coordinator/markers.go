package coordinator

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator/txn"
	txnstate "github.com/kcoord/kcoord/coordinator/txn/state"
)

// reportMarkers implements marker.Options.Report.
func (n *Node) reportMarkers(req txn.Request, reply func(error)) {
	switch missing, isMissing := req.(txn.PartitionsDeleted); {
	case n.comparison.TakeReport(req):
		reply(nil)
	case isMissing:
		n.workers.run(workerKey{shard: int32(TxnShards)}, func() { // this key is not shared with the worker of any group shard
			if err := n.comparison.NoteMissing(missing, n.topics); err != nil {
				reply(err)
				return
			}
			n.reportToShard(req, reply)
		})
	default:
		n.reportToShard(req, reply)
	}
}

// reportToShard sends a report about markers to the transaction's shard. Then it retries the requests that wait for the end of
// the transaction. The report is lazy: if a crash loses it, the markers are only written again.
func (n *Node) reportToShard(req txn.Request, reply func(error)) {
	n.txns.For(req).DoLazily(req, func(_ txn.Response, err error) { reply(err) })
	id, _ := req.Entity()
	n.retries.runAll(id)
}

// addObstacles adds to each txn.Explanation in a response which partition still lacks its marker, and why.
func (n *Node) addObstacles(resp txn.Response) txn.Response {
	switch r := resp.(type) {
	case txn.Explanation:
		return n.withObstacle(r)
	case txn.OpenTxns:
		for i, x := range r.Oldest {
			r.Oldest[i] = n.withObstacle(x)
		}
	}
	return resp
}

func (n *Node) withObstacle(x txn.Explanation) txn.Explanation {
	if status, _ := txnstate.StatusOf(x.Status); status.Preparing() && x.Obstacle == "" {
		x.Obstacle = n.markers.Obstacle(x.TransactionalID)
	}
	return x
}

// maxMissingMarkerTime replaces maxRetryTime in one case: a request adds a partition that still lacks the marker of an earlier
// transaction, because the partition did not exist when that marker was due. Kafka would accept the request at once. But kcoord
// must first ask the brokers whether the old topic has returned, or a new one was created.
const maxMissingMarkerTime = 5 * time.Second

// retryTimeOf returns how long a request may wait for the producer's earlier transactions.
func (n *Node) retryTimeOf(r txn.AddPartitions) time.Duration {
	if r.Broker { // do not block a broker for long: its connection serves other producers too
		return maxRetryTime
	}
	for _, t := range r.Topics {
		if n.comparison.AwaitsMarker(txn.ProducerID(r.ProducerID), txnstate.TopicsOf(txn.Topic{Name: t.Topic, Partitions: t.Partitions})) {
			return maxMissingMarkerTime
		}
	}
	return maxRetryTime
}

// explainMissing replaces CONCURRENT_TRANSACTIONS by UNKNOWN_TOPIC_OR_PARTITION, as a broker would answer, if a Produce waits for
// a missing partition. That makes the client look the topic up again. Other requests that add partitions do not need this,
// because their topics are checked earlier.
func (n *Node) explainMissing(req txn.Request, resp txn.Response) txn.Response {
	r, is := req.(txn.AddImplicit)
	if is && isConcurrent(resp) && n.comparison.AwaitsMarker(r.Producer.ID, txnstate.TopicsOf(r.Topics...)) {
		return txn.Result{Code: kerr.UnknownTopicOrPartition.Code}
	}
	return resp
}

// MissingMarker reports what the node knows about a producer's open transaction in a partition. It is meant for partitions that
// kcoord's state of the transactional id does not list. isDue means that the node will write the transaction's marker.
// mayBeCommit means that a restore has left the outcome in doubt: the restored log has a commit, but the open transaction may be
// a later one.
func (n *Node) MissingMarker(id txn.ProducerID, topic string, partition int32) (isDue, mayBeCommit bool) {
	topics := txn.Topics{{Name: txn.NameInTxn(topic), Partitions: []int32{partition}}}
	return n.comparison.AwaitsMarker(id, topics), n.comparison.MayHoldCommit(id, topics)
}
