package proxy

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
)

// Retries keeps later records from overtaking refused ones that the producer sends again. A broker that does not know
// the producer yet accepts any sequence number. If it accepted the later records first, it would refuse the earlier
// ones forever. Kafka stores the same information for each partition while it verifies a transaction
// (VerificationStateEntry).
//
// A producer that does not wait for responses uses a single connection, so each connection has its own Retries.
type Retries map[retryPartition]retry

// retryPartition is the key of Retries. The producer is not part of the key: only the latest producer of a partition
// counts. This limits the size of the map.
type retryPartition struct {
	topic     string
	partition int32
}

// retry is a refused batch. Until the producer has sent it again, later records for the partition are refused, too.
type retry struct {
	producer txn.Producer
	sequence int32
}

// check returns the error code for a partition's records. The argument code is the error code that the transaction's
// shard has returned.
func (r *Retries) check(topic string, p *kmsg.ProduceRequestTopicPartition, producer txn.Producer, code int16) int16 {
	key, sequence := retryPartition{topic, p.Partition}, sequenceOf(p.Records)
	expected, ok := (*r)[key]
	ok = ok && expected.producer == producer
	switch {
	case code != 0 && !isRetried(code), ok && code != 0 && sequence >= expected.sequence:
		return code
	case code != 0:
		if *r == nil {
			*r = Retries{}
		}
		(*r)[key] = retry{producer, sequence}
		return code
	case ok && sequence > expected.sequence:
		return kerr.OutOfOrderSequenceNumber.Code
	}
	delete(*r, key)
	return 0
}

// isOvertaking reports whether a request that is forwarded as a whole has records that follow refused ones.
func (r *Retries) isOvertaking(req *kmsg.ProduceRequest, producer txn.Producer) bool {
	for _, t := range req.Topics {
		for i := range t.Partitions {
			if r.check(t.Topic, &t.Partitions[i], producer, 0) != 0 {
				return true
			}
		}
	}
	return false
}

// isRetried reports whether producers send their records again after this error code.
func isRetried(code int16) bool {
	switch code {
	case kerr.ConcurrentTransactions.Code, kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code, kerr.NotCoordinator.Code:
		return true
	}
	return false
}
