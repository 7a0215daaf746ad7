package group

import "github.com/twmb/franz-go/pkg/kerr"

const none int16 = 0

var (
	unknownServerError          = kerr.UnknownServerError.Code
	offsetMetadataTooLarge      = kerr.OffsetMetadataTooLarge.Code
	coordinatorLoadInProgress   = kerr.CoordinatorLoadInProgress.Code
	inconsistentGroupProtocol   = kerr.InconsistentGroupProtocol.Code
	invalidGroupID              = kerr.InvalidGroupID.Code
	unknownMemberID             = kerr.UnknownMemberID.Code
	rebalanceInProgress         = kerr.RebalanceInProgress.Code
	invalidSessionTimeout       = kerr.InvalidSessionTimeout.Code
	unsupportedForMessageFormat = kerr.UnsupportedForMessageFormat.Code
	invalidProducerEpoch        = kerr.InvalidProducerEpoch.Code
	coordinatorNotAvailable     = kerr.CoordinatorNotAvailable.Code
	nonEmptyGroup               = kerr.NonEmptyGroup.Code
	groupIDNotFound             = kerr.GroupIDNotFound.Code
	fencedInstanceID            = kerr.FencedInstanceID.Code
	groupSubscribedToTopic      = kerr.GroupSubscribedToTopic.Code
	unstableOffsetCommit        = kerr.UnstableOffsetCommit.Code
)
