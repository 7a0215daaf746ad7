package coordinator

import (
	"context"
	"errors"
	"fmt"
	"regexp"

	"github.com/kcoord/kcoord/coordinator/internal/adoption/moves"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/owners"
	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// openNewNames reads who gets new names, and stores the first choice of a new log.
//
// It must run before upgrade.Open, which marks the log as used. After a crash or an election between the two, the next leader
// then finds either the choice, or a log that is still new.
func (n *Node) openNewNames() (err error) {
	if n.newNames, err = owners.OpenNewNames(n.o.Backend); err != nil {
		return err
	}
	n.LeaveToBroker(n.o.BrokerGroups, n.o.BrokerTxns)
	if !n.o.BeginsAtBroker || n.newNames.WasStored {
		return nil
	}
	if isNew, err := hasNeverCoordinated(n.o); err != nil || !isNew {
		return err
	}
	return n.newNames.Store(n.ctx, true, entity.Group, entity.Txn)
}

func hasNeverCoordinated(o Options) (bool, error) {
	if !o.WasWatchOnly {
		return upgrade.IsNew(o.Backend)
	}
	err := checkNoNames(o)
	if errors.Is(err, ownership.ErrOwnsNames) {
		return false, nil
	}
	return err == nil, err
}

// LeaveToBroker changes Options.BrokerGroups and BrokerTxns. Groups and transactional ids that are in use keep their owner.
func (n *Node) LeaveToBroker(groups, txns *regexp.Regexp) {
	if n.o.WatchOnly {
		groups, txns = anyName, anyName
	}
	n.newNames.SetPatterns(groups, txns)
}

var anyName = regexp.MustCompile("")

// LeaveAllToBroker leaves all new groups and transactional ids to the broker, for the reason that the error gives. With nil, that ends.
func (n *Node) LeaveAllToBroker(obstacle error) { n.newNames.SetObstacle(obstacle) }

// NewNamesStayAtBroker reports whether the broker gets all new names of a kind, for whatever reason.
func (n *Node) NewNamesStayAtBroker(kind entity.Kind) bool {
	return n.owners.Check() == nil && n.newNames.AllStay(kind)
}

// HasBrokerPattern reports whether Options.BrokerGroups or BrokerTxns is set for a kind.
func (n *Node) HasBrokerPattern(kind entity.Kind) bool { return n.newNames.HasPattern(kind) }

// MoveNewNames stores who gets the new groups or transactional ids. Existing ones keep their owner. The report has only a status
// and a detail. After an error, the choice may or may not be stored.
func (n *Node) MoveNewNames(ctx context.Context, o MoveOptions) (MoveReport, error) {
	if err := n.owners.Check(); err != nil {
		return MoveReport{}, err
	}
	atBroker := o.To == ownership.Broker
	if err := n.newNames.Obstacle(); err != nil && !atBroker {
		return moves.Refusal(err), nil
	}
	if n.newNames.IsStoredAtBroker(o.Kind) == atBroker {
		return MoveReport{Status: MoveUnchanged}, nil
	}
	if err := n.checkNewNames(ctx, o); err != nil {
		return moves.Refusal(err), nil
	}
	if o.DryRun {
		return MoveReport{Status: MovePlanned}, nil
	}
	// Wait even if the caller leaves. Otherwise the log could have a choice that this node does not apply.
	if err := n.newNames.Store(n.ctx, atBroker, o.Kind); err != nil {
		return MoveReport{}, fmt.Errorf("%w: storing the owner of new names: %w", ErrNotCoordinator, err)
	}
	return MoveReport{Status: MoveDone}, nil
}

// checkNewNames makes the checks of a move that do not depend on the name.
func (n *Node) checkNewNames(ctx context.Context, o MoveOptions) error {
	if o.To == ownership.Broker {
		return room.CheckReserve(n.o.Space)
	}
	switch err := room.Check(n.o.Space); {
	case err != nil:
		return err
	case o.Kind == entity.Txn:
		return n.txnOwners.mover.CheckCluster(ctx)
	case n.o.CheckOffsetsReplicas != nil:
		return n.o.CheckOffsetsReplicas()
	}
	return nil
}
