package quorum

import "errors"

// Requests to a Replica return errors that wrap one of these. The comments name Kafka's error codes.
var (
	// ErrNotLeader maps to NOT_LEADER_OR_FOLLOWER. Despite this error, a change that was pending may still be committed.
	ErrNotLeader = errors.New("this node is not the leader of the quorum")
	// ErrShuttingDown is BROKER_NOT_AVAILABLE.
	ErrShuttingDown = errors.New("this node is shutting down")
	// ErrInvalid is INVALID_REQUEST.
	ErrInvalid = errors.New("invalid request")
	// ErrTimedOut is REQUEST_TIMED_OUT. Like Kafka, the leader also returns it at once if it is not ready for a change.
	ErrTimedOut = errors.New("try again")
	// ErrStatic is UNSUPPORTED_VERSION.
	ErrStatic = errors.New("the voters of a static quorum cannot change (kraft.version is 0)")
	// ErrDuplicateVoter is DUPLICATE_VOTER.
	ErrDuplicateVoter = errors.New("duplicate voter")
	// ErrVoterNotFound is VOTER_NOT_FOUND.
	ErrVoterNotFound = errors.New("voter not found")
	// ErrNoMajority maps to INVALID_REQUEST. It refuses the removal of a voter if the quorum would then have no majority. Kafka
	// allows such a removal.
	ErrNoMajority = errors.New("the quorum would have no majority")
	// ErrFencedTerm is FENCED_LEADER_EPOCH.
	ErrFencedTerm = errors.New("the leader epoch of the request is over")
	// ErrUnknownTerm is UNKNOWN_LEADER_EPOCH.
	ErrUnknownTerm = errors.New("this node does not know the leader epoch of the request yet")
)
