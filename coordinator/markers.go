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
		n.workers.run(workerKey{shard: int32(TxnShards)}, func() { // no shard of groups has this key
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

// reportToShard also repeats the requests that wait for the end of the transaction.
func (n *Node) reportToShard(req txn.Request, reply func(error)) {
	n.Txn(req, func(_ txn.Response, err error) { reply(err) })
	id, _ := req.Entity()
	n.retries.runAll(id)
}

// addObstacles completes the explanations in a response with the marker that the brokers have not written.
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

// maxMissingMarkerTime replaces maxRetryTime while a partition awaits the marker that it has missed. Kafka would accept the
// request at once, but kcoord must first ask the brokers whether the topic has returned or is a new one.
const maxMissingMarkerTime = 5 * time.Second

// retryTimeOf returns how long a request may wait for the producer's earlier transactions.
func (n *Node) retryTimeOf(r txn.AddPartitions) time.Duration {
	if r.Broker { // its connection serves other producers too
		return maxRetryTime
	}
	for _, t := range r.Topics {
		if n.comparison.AwaitsMarker(txn.ProducerID(r.ProducerID), txnstate.TopicsOf(txn.Topic{Name: t.Topic, Partitions: t.Partitions})) {
			return maxMissingMarkerTime
		}
	}
	return maxRetryTime
}

// explainMissing gives a Produce that waits for a missing partition the broker's own error. That makes the client look the
// topic up again. Other requests that add partitions have their topics checked before.
func (n *Node) explainMissing(req txn.Request, resp txn.Response) txn.Response {
	r, is := req.(txn.AddImplicit)
	if is && isConcurrent(resp) && n.comparison.AwaitsMarker(r.Producer.ID, txnstate.TopicsOf(r.Topics...)) {
		return txn.Result{Code: kerr.UnknownTopicOrPartition.Code}
	}
	return resp
}

// MissingMarker describes a producer's open transaction in a partition, if its transactional id does not list it. isDue means
// that the node will end it. mayBeCommit means that a restore has left it in doubt: it is a logged commit or a later transaction.
func (n *Node) MissingMarker(id txn.ProducerID, topic string, partition int32) (isDue, mayBeCommit bool) {
	topics := txn.Topics{{Name: txn.NameInTxn(topic), Partitions: []int32{partition}}}
	return n.comparison.AwaitsMarker(id, topics), n.comparison.MayHoldCommit(id, topics)
}
