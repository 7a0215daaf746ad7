package call

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Verdict says what the broker has done with a request that comes from a member, or that can create or change a group.
type Verdict int8

// The verdicts.
const (
	Undecided Verdict = iota // the request has not reached a coordinator, or VerdictOf does not know its API
	Accepted
	Refused
)

// Unchanged is a response of the broker that the client gets as it is.
type Unchanged struct{ kmsg.Response }

// VerdictOf returns the Verdict for a response of the broker. resp may be nil. A request counts as accepted if the broker has
// accepted at least one of its partitions.
func VerdictOf(resp any) Verdict {
	switch r := resp.(type) {
	case Unchanged:
		return VerdictOf(r.Response)
	case *kmsg.HeartbeatResponse:
		return verdictOfCodes(r.ErrorCode)
	case *kmsg.JoinGroupResponse:
		return verdictOfCodes(r.ErrorCode)
	case *kmsg.SyncGroupResponse:
		return verdictOfCodes(r.ErrorCode)
	case *kmsg.ConsumerGroupHeartbeatResponse:
		return verdictOfCodes(r.ErrorCode)
	case *kmsg.StreamsGroupHeartbeatResponse:
		return verdictOfCodes(r.ErrorCode)
	case *kmsg.ShareGroupHeartbeatResponse:
		return verdictOfCodes(r.ErrorCode)
	}
	var codes []int16
	switch r := resp.(type) {
	case *kmsg.OffsetCommitResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
	case *kmsg.TxnOffsetCommitResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
	case *kmsg.OffsetDeleteResponse:
		if r.ErrorCode != 0 {
			return verdictOfCodes(r.ErrorCode)
		}
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
	case *kmsg.AlterShareGroupOffsetsResponse:
		if r.ErrorCode != 0 {
			return verdictOfCodes(r.ErrorCode)
		}
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
	default:
		return Undecided
	}
	return verdictOfCodes(codes...)
}

func verdictOfCodes(codes ...int16) Verdict {
	v := Refused
	for _, code := range codes {
		switch {
		case code == 0, code == kerr.RebalanceInProgress.Code: // the coordinator reports a rebalance only after it has accepted the member
			return Accepted
		case IsCoordinatorError(code):
			v = Undecided
		}
	}
	return v
}
