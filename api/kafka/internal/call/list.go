package call

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// AddBrokersNames appends to own the groups or transactional ids that the broker behind this port coordinates. It returns the
// error code for the listing. The function list asks the broker, which applies the client's filters and rights. The broker may
// also list copies of entries that kcoord owns, and AddBrokersNames skips these.
func AddBrokersNames[T any](k *Call, kind entity.Kind, own *[]T, list func() ([]T, int16, error), name func(*T) string) int16 {
	listed, code, err := list()
	if err != nil {
		code = kerr.CoordinatorNotAvailable.Code
	}
	listed = without(listed, *own, name)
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
	k.CountError(code)
	if code != 0 {
		*own = nil
	}
	return code
}

// without removes each item that has the same name as an item of others.
func without[T any](items, others []T, name func(*T) string) []T {
	if len(items) == 0 {
		return nil
	}
	isOther := make(map[string]bool, len(others))
	for i := range others {
		isOther[name(&others[i])] = true
	}
	kept := items[:0]
	for i := range items { // with slices.DeleteFunc, each item would move to the heap
		if !isOther[name(&items[i])] {
			kept = append(kept, items[i])
		}
	}
	return kept
}
