package classic

import "github.com/twmb/franz-go/pkg/kerr"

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
	memberIDRequired          = kerr.MemberIDRequired.Code
	groupMaxSizeReached       = kerr.GroupMaxSizeReached.Code
	fencedInstanceID          = kerr.FencedInstanceID.Code
)
