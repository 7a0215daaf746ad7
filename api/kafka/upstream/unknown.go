package upstream

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// errMissing means that a response does not contain a topic that was asked for. It does not mean that the topic does
// not exist.
var errMissing = errors.New("the response does not contain the topic")

var errDeleting = errors.New("its offsets are still being deleted")

// unknownTopics contains the topics that a response could not describe, each with the reason. Several questions (calls of Ask)
// can share one request. Only the questions about these topics fail.
type unknownTopics struct {
	names map[string]error
	ids   map[[16]byte]error
	// lacking lists the topics that a second broker does not show. They are either very new, or deleted.
	lacking []string
}

func (u *unknownTopics) add(name *string, id [16]byte, err error) {
	if u.names == nil {
		u.names, u.ids = map[string]error{}, map[[16]byte]error{}
	}
	err = fmt.Errorf("%w: %w", ErrUnavailable, err)
	if name != nil {
		u.names[*name] = err
	}
	if id != ([16]byte{}) {
		u.ids[id] = err
	}
}

// addDeleting adds the name of a deleted topic. Any new topic with that name stays hidden until the committed offsets of the old
// one are deleted.
func (u *unknownTopics) addDeleting(name string, id [16]byte) {
	u.add(&name, id, fmt.Errorf("topic %q was deleted and %w", name, errDeleting))
}

// addMissing adds the topics that a response does not contain.
func (u *unknownTopics) addMissing(resp *kmsg.MetadataResponse, names []string, ids [][16]byte) {
	hasName, hasID := map[string]bool{}, map[[16]byte]bool{}
	for i := range resp.Topics {
		if name := resp.Topics[i].Topic; name != nil {
			hasName[*name] = true
		}
		hasID[resp.Topics[i].TopicID] = true
	}
	for _, n := range names {
		if !hasName[n] {
			u.add(&n, [16]byte{}, errMissing)
		}
	}
	for _, id := range ids {
		if !hasID[id] {
			u.add(nil, id, errMissing)
		}
	}
}

// errorFor returns the error of the first unknown topic in a question, or nil.
func (u *unknownTopics) errorFor(q *question) error {
	for _, n := range q.names {
		if err := u.names[n]; err != nil {
			return err
		}
		if q.needsAgreement && slices.Contains(u.lacking, n) {
			return fmt.Errorf("%w: %w", ErrUnavailable, errDisputed)
		}
	}
	for _, id := range q.ids {
		if err := u.ids[id]; err != nil {
			return err
		}
	}
	return nil
}
