package marker

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
)

// outcome is the meaning of a broker's error code.
type outcome uint8

const (
	again    outcome = iota // retry soon, after looking up the leader
	refused                 // retry rarely, and log it: the broker will probably refuse again
	accepted                // the partition needs no marker any more
)

// outcomes maps error codes to outcomes. All other codes count as refused.
//
//	INVALID_PRODUCER_EPOCH                                The partition has seen a later epoch, so the transaction is over
//	                                                      there. Either the partition has the marker already, and the
//	                                                      response was lost (KIP-1228). Or the log was restored from a backup.
//	TRANSACTION_COORDINATOR_FENCED                        Kafka gives up the transaction until its coordinator is loaded
//	                                                      again. kcoord raises its epoch if it can: see overtake.
//	UNSUPPORTED_FOR_MESSAGE_FORMAT, UNSUPPORTED_VERSION   The partition cannot hold markers, so it needs none.
var outcomes = map[int16]outcome{
	0:                                      accepted,
	kerr.InvalidProducerEpoch.Code:         accepted,
	kerr.UnsupportedForMessageFormat.Code:  accepted,
	kerr.UnsupportedVersion.Code:           accepted,
	kerr.UnknownTopicOrPartition.Code:      again,
	kerr.NotLeaderForPartition.Code:        again,
	kerr.LeaderNotAvailable.Code:           again,
	kerr.NotEnoughReplicas.Code:            again,
	kerr.NotEnoughReplicasAfterAppend.Code: again,
	kerr.RequestTimedOut.Code:              again,
	kerr.KafkaStorageError.Code:            again,
	kerr.BrokerNotAvailable.Code:           again,
	kerr.NetworkException.Code:             again,
	kerr.CoordinatorNotAvailable.Code:      again, // this code comes from another kcoord, which serves the group
	kerr.CoordinatorLoadInProgress.Code:    again,
	kerr.NotCoordinator.Code:               again,
}

// handleResponse handles a broker's response. Markers that it does not mention were not written. REQUIRES mu.
func (s *Sender) handleResponse(b *batch, resp *kmsg.WriteTxnMarkersResponse, err error, now time.Time) {
	for i, one := range b.jobs {
		var codes map[place]int16
		if err == nil && i < len(resp.Markers) && resp.Markers[i].ProducerID == int64(one.j.Attempt.Producer.ID) {
			codes = codesOf(&resp.Markers[i])
		} else if err == nil {
			codes = codesOfProducer(resp, int64(one.j.Attempt.Producer.ID))
		}
		for _, at := range one.targets {
			p := &one.j.targets[at]
			code, answered := codes[place{txn.NameAtBroker(p.topic), p.index}]
			p.failure = failureOf(b.node, code, err)
			if code == kerr.TransactionCoordinatorFenced.Code && s.o.RaiseEpochAbove != nil {
				p.leap = min(max(2*p.leap, 1), maxLeap)
				b.leap = max(b.leap, p.leap)
				if b.epoch < MaxFollowedEpoch {
					p.retryAt, p.state = now.Add(minBackoff), pending
					s.counts.Retried++
					continue
				}
			}
			what := again
			if answered {
				what = refused
				if known, is := outcomes[code]; is {
					what = known
				}
			}
			s.handleResult(b.node, one.j, p, what, code, err, now)
		}
	}
}

func failureOf(node int32, code int16, err error) string {
	switch {
	case err != nil:
		return fmt.Sprintf("the request to broker %d failed (%v)", node, err)
	case code != 0:
		return fmt.Sprintf("broker %d answers %s", node, kerr.TypedErrorForCode(code).Message)
	}
	return ""
}

func (s *Sender) handleResult(node int32, j *job, p *target, what outcome, code int16, err error, now time.Time) {
	switch what {
	case accepted:
		j.markWritten(p)
		s.counts.Written++
		return
	case refused:
		p.retryLater(now)
		p.retryAt = now.Add(refusedBackoff)
		s.counts.Retried++
	case again:
		p.retryLater(now)
		s.counts.Retried++
	}
	if p.logged || what == again && now.Sub(j.began) < logAfter {
		return
	}
	p.logged = true
	if err == nil {
		err = kerr.ErrorForCode(code)
	}
	s.o.Log.Warn().Err(err).Str("transactionalId", j.TransactionalID).Str("topic", p.topic).Int32("partition", p.index).Int32("broker", node).
		Msg("a transaction marker could not be written; retrying. Consumers with isolation.level=read_committed wait for it")
}

// logAfter is how long a transaction's markers are retried before a temporary failure is logged.
const logAfter = 10 * time.Second

type place struct {
	topic     string
	partition int32
}

func codesOf(m *kmsg.WriteTxnMarkersResponseMarker) map[place]int16 {
	codes := map[place]int16{}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			codes[place{t.Topic, p.Partition}] = p.ErrorCode
		}
	}
	return codes
}

// codesOfProducer finds a producer's codes in a response whose order differs from that of the request.
func codesOfProducer(resp *kmsg.WriteTxnMarkersResponse, producer int64) map[place]int16 {
	for i := range resp.Markers {
		if resp.Markers[i].ProducerID == producer {
			return codesOf(&resp.Markers[i])
		}
	}
	return nil
}
