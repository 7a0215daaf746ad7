package call

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// Code returns Kafka's code for an error of the coordinator, or for a missing right.
func Code(err error) int16 {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, coordinator.ErrNotCoordinator), errors.Is(err, ownership.ErrAtBroker):
		return kerr.NotCoordinator.Code
	case errors.Is(err, coordinator.ErrLoading):
		return kerr.CoordinatorLoadInProgress.Code
	case errors.Is(err, coordinator.ErrNoTransactions), errors.Is(err, kerr.UnsupportedVersion):
		return kerr.UnsupportedVersion.Code
	case errors.Is(err, upstream.ErrUnavailable):
		return kerr.CoordinatorNotAvailable.Code
	}
	if refusal, ok := errors.AsType[Refusal](err); ok {
		return int16(refusal)
	}
	if denial, ok := errors.AsType[*access.Denial](err); ok {
		return denial.Code
	}
	return kerr.UnknownServerError.Code
}

// IsCoordinatorError reports whether a code says that no coordinator has handled the request.
func IsCoordinatorError(code int16) bool {
	return code == kerr.NotCoordinator.Code || code == kerr.CoordinatorNotAvailable.Code || code == kerr.CoordinatorLoadInProgress.Code
}

// CountError counts an error code of the response.
func (k *Call) CountError(code int16) {
	if code != 0 && !k.IsRepeated {
		k.Conn.CountError(k.API.Key, code)
	}
}
