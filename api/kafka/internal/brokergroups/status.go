package brokergroups

import (
	"github.com/twmb/franz-go/pkg/kerr"
)

// kind is the type of a group, as in Kafka's messages.
type kind string

const (
	streams kind = "streams"
	share   kind = "share"
)

func (k kind) notFound(group string) failure {
	return failure{kerr.GroupIDNotFound.Code, new("Group " + group + " is not a " + string(k) + " group.")}
}

// failure is an error in a response.
type failure struct {
	code    int16
	message *string
}

// status points to the error of a response, or of one of its groups.
type status struct {
	code    *int16
	message **string
}

func (s status) set(f failure) { *s.code, *s.message = f.code, f.message }

// lacksCoordinator reports whether the request has not reached a coordinator that is ready.
func (s status) lacksCoordinator() bool {
	return *s.code == kerr.NotCoordinator.Code || *s.code == kerr.CoordinatorNotAvailable.Code || *s.code == kerr.CoordinatorLoadInProgress.Code
}
