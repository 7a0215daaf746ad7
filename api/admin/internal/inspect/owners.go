package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// AtBrokerError means that the broker, and not kcoord, coordinates a group or transactional id. Its gRPC code is NOT_FOUND, which
// older kcoord releases also return in this case.
type AtBrokerError struct {
	ID         string
	IsTxn      bool
	IsWaiting  bool // a move of the transactional id to kcoord was requested, and is still pending
	CannotMove bool // kcoord only watches the broker, and takes over nothing
	IsEnding   bool // the caller wants to end a transaction; moving the id to kcoord cannot help, because the move waits for that end
}

func (e AtBrokerError) Error() string {
	switch {
	case e.CannotMove && e.IsTxn:
		return fmt.Sprintf("the broker owns transactional id %q: use Kafka's tool kafka-transactions on it", e.ID)
	case e.CannotMove:
		return fmt.Sprintf("the broker owns group %q: use Kafka's tool kafka-consumer-groups on it", e.ID)
	case e.IsWaiting:
		return fmt.Sprintf("the broker still owns transactional id %q, which waits to move to kcoord: use Kafka's tools on it until it has moved", e.ID)
	case e.IsEnding:
		return fmt.Sprintf("the broker owns transactional id %q, so kcoord cannot end its transaction: "+
			"only its own application can commit it; a new producer, its timeout or Kafka's tool kafka-transactions aborts it", e.ID)
	}
	kind := entity.Group
	if e.IsTxn {
		kind = entity.Txn
	}
	return fmt.Sprintf("the broker owns %s %q: use Kafka's tools on it, or first run `%s`", kind, e.ID, audit.Move{IsTxn: e.IsTxn}.Command(e.ID))
}

func (e AtBrokerError) GRPCStatus() *status.Status { return status.New(codes.NotFound, e.Error()) }

// IsAtBroker reports whether err is an AtBrokerError.
func IsAtBroker(err error) bool { return errors.As(err, &AtBrokerError{}) }

// HiddenError means that kcoord does not have a group or transactional id, and lacks the right to ask whether the broker has it.
type HiddenError struct{ ID string }

func (e HiddenError) Error() string {
	return fmt.Sprintf("kcoord does not have %q, and cannot tell whether the broker has it: %v", e.ID, ownership.ErrHidden)
}

func (e HiddenError) GRPCStatus() *status.Status { return status.New(codes.NotFound, e.Error()) }

// IsHidden reports whether err is a HiddenError.
func IsHidden(err error) bool { return errors.As(err, &HiddenError{}) }

// nameOwnerError replaces coordinator.ErrAtBroker and ownership.ErrHidden with an error that includes the request's group or
// transactional id.
func nameOwnerError(err error, req interface{ Entity() (string, bool) }, isTxn bool) error {
	switch id, _ := req.Entity(); {
	case errors.Is(err, coordinator.ErrAtBroker):
		return AtBrokerError{ID: id, IsTxn: isTxn}
	case errors.Is(err, ownership.ErrHidden):
		return HiddenError{ID: id}
	}
	return err
}

// Brokers returns the client for the brokers' own coordinators. It returns nil if the brokers cannot own groups or transactional
// ids.
func (in *Inspector) Brokers() cluster.Brokers {
	if in.Node().CheckOwners() != nil {
		return nil
	}
	b := in.Node().Cluster()
	if c, is := b.(*cluster.Client); is {
		return c.Shared()
	}
	return b
}

// Moving maps each group or transactional id whose owner is being changed to its new owner.
func (in *Inspector) Moving(kind entity.Kind) map[string]string {
	targets := map[string]string{}
	for _, m := range in.Node().Moves() {
		if m.Kind == kind {
			targets[m.ID] = m.To.String()
		}
	}
	return targets
}

// keepBrokers filters the broker's list of groups or transactional ids. It keeps the entries that match the pattern and that
// kcoord does not own. The broker also lists ids that kcoord owns: groups whose offsets kcoord copies to the broker, and
// transactional ids that kcoord has taken over.
//
// The function isOwn recognizes some of kcoord's ids cheaply. For the remaining ids, keepBrokers looks up the owner. The result
// otherOwn lists those that turn out to be kcoord's, such as deleted groups whose copied offsets remain at the broker.
func keepBrokers[T any](ctx context.Context, in *Inspector, kind entity.Kind, listed []T, id func(T) string, pattern *regexp.Regexp, isOwn func(string) bool) (kept []T, otherOwn []string, err error) {
	const perCall = 2000 // each call has a time limit
	listed = slices.DeleteFunc(listed, func(l T) bool { return isOwn(id(l)) || pattern != nil && !pattern.MatchString(id(l)) })
	slices.SortFunc(listed, func(a, b T) int { return cmp.Compare(id(a), id(b)) })
	moving := in.Moving(kind)
	for part := range slices.Chunk(listed, perCall) {
		questions := make([]ownership.Question, len(part))
		for i, l := range part {
			questions[i] = ownership.Question{Name: entity.Name{Kind: kind, ID: id(l)}, IsListed: true, NoWait: true}
		}
		for i, a := range in.Node().Owners(ctx, questions) {
			switch {
			case a.Owner == ownership.Broker, a.Owner == ownership.Nobody && moving[id(part[i])] != "":
				kept = append(kept, part[i])
			case a.Owner == ownership.Nobody:
				err = fmt.Errorf("the owner of %s %q is not known yet", kind, id(part[i]))
			default:
				otherOwn = append(otherOwn, id(part[i]))
			}
		}
	}
	return kept, otherOwn, err
}

// AwaitMirror copies a group's changed offsets from kcoord to the broker now, and waits until the copy has succeeded or failed.
func (in *Inspector) AwaitMirror(ctx context.Context, id string) error {
	return in.Node().AwaitMirror(ctx, id)
}
