package consumer

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

const none int16 = 0

var (
	unknownServerError        = kerr.UnknownServerError.Code
	coordinatorLoadInProgress = kerr.CoordinatorLoadInProgress.Code
	coordinatorNotAvailable   = kerr.CoordinatorNotAvailable.Code
	illegalGeneration         = kerr.IllegalGeneration.Code
	inconsistentGroupProtocol = kerr.InconsistentGroupProtocol.Code
	invalidGroupID            = kerr.InvalidGroupID.Code
	unknownMemberID           = kerr.UnknownMemberID.Code
	rebalanceInProgress       = kerr.RebalanceInProgress.Code
	unsupportedVersion        = kerr.UnsupportedVersion.Code
	invalidRequest            = kerr.InvalidRequest.Code
	groupIDNotFound           = kerr.GroupIDNotFound.Code
	memberIDRequired          = kerr.MemberIDRequired.Code
	groupMaxSizeReached       = kerr.GroupMaxSizeReached.Code
	fencedInstanceID          = kerr.FencedInstanceID.Code
	fencedMemberEpoch         = kerr.FencedMemberEpoch.Code
	unreleasedInstanceID      = kerr.UnreleasedInstanceID.Code
	unsupportedAssignor       = kerr.UnsupportedAssignor.Code
	staleMemberEpoch          = kerr.StaleMemberEpoch.Code
	invalidRegularExpression  = kerr.InvalidRegularExpression.Code
)

// Failure is an error code with its message. Where Kafka has the same error, the message is Kafka's.
type Failure struct {
	Code    int16
	Message string // "": none
}

func fail(code int16, format string, args ...any) *Failure {
	return &Failure{code, fmt.Sprintf(format, args...)}
}

// Reply returns the response to a heartbeat that has failed.
func (f *Failure) Reply() *Reply {
	reply := &Reply{}
	reply.ErrorCode = f.Code
	if f.Message != "" {
		reply.ErrorMessage = &f.Message
	}
	return reply
}
