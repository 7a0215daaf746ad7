package call

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/ownership"
)

// AddBrokersNames adds the groups or transactional ids of the port's broker to a listing, and returns an error code.
// The function list asks the broker, which applies the client's filters and rights. Names that kcoord owns are left
// out, because the broker may have copies of them.
func AddBrokersNames[T any](k *Call, kind entity.Kind, own *[]T, list func() ([]T, int16, error), name func(*T) string) int16 {
	listed, code, err := list()
	if err != nil {
		code = kerr.CoordinatorNotAvailable.Code
	}
	isOwn := make(map[string]bool, len(*own))
	for i := range *own {
		isOwn[name(&(*own)[i])] = true
	}
	listed = slices.DeleteFunc(listed, func(item T) bool { return isOwn[name(&item)] })
	questions := make([]Question, len(listed))
	for i := range listed {
		questions[i] = Question{Name: entity.Name{Kind: kind, ID: name(&listed[i])}, IsListed: true}
	}
	for i, v := range k.Conn.Owners(questions) {
		switch v.Owner {
		case ownership.Nobody:
			code = kerr.CoordinatorLoadInProgress.Code
		case ownership.Broker:
			*own = append(*own, listed[i])
		}
	}
	if k.CountError(code); code != 0 {
		*own = nil
	}
	return code
}
