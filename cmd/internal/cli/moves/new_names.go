package moves

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/text/table"
)

// newNames is the subject of the messages about the names that do not exist yet.
func (m *move) newNames() string { return "new " + m.kind.noun() + "s" }

// askNewNames plans or changes the owner of new names. The report is nil if the leader's release cannot store that owner.
func (m *move) askNewNames(ctx context.Context, call movesCall) (*adminpb.NewNamesReport, error) {
	stream, err := call(ctx, m.kind.requestNew(m.to))
	if err != nil {
		return nil, err
	}
	resp, err := stream.Recv()
	if errors.Is(err, io.EOF) {
		return nil, nil
	}
	return resp.GetNewNames(), err
}

// planNewNames also warns if new names will not end up where the operator expects them.
func (m *move) planNewNames(ctx context.Context, api cli.API) (*adminpb.NewNamesReport, error) {
	r, err := m.askNewNames(ctx, api.PlanMoves)
	switch {
	case err != nil:
		return nil, err
	case r == nil:
		m.warn("the leader runs an older release of kcoord, so only the setting " + m.kind.setting() + " decides who gets " + m.newNames())
	case r.GetHasBrokerPattern() && m.to == admin.OwnerKcoord:
		m.warn(m.newNames() + " that match " + m.kind.setting() + " still stay with the broker: " +
			"to change that, remove the setting on each node, and run kcoord config reload")
	}
	if !has(r, coordinator.MovePlanned) {
		return r, nil
	}
	now, err := api.DescribeNewNames(ctx, &adminpb.DescribeNewNamesRequest{})
	const conflict = "a transactional id of the broker cannot commit offsets to a group of kcoord"
	switch _, areGroups := m.kind.(Groups); {
	case err != nil:
		return nil, err
	case areGroups && m.to == admin.OwnerKcoord && now.GetNewTxnsAtBroker():
		m.warn("new transactional ids stay with the broker, and " + conflict + ": first run kcoord txns take '.*'")
	case !areGroups && m.to == admin.OwnerBroker && !now.GetNewGroupsAtBroker():
		m.warn("new groups go to kcoord, and " + conflict + ": first run kcoord groups give-back '.*'")
	}
	return r, nil
}

// applyNewNames changes the owner of new names. Then it extends the plan by the names that clients have created since it was made.
func (m *move) applyNewNames(ctx context.Context, api cli.API, plan *adminpb.MovesResponse) error {
	r, err := m.askNewNames(ctx, api.ApplyMoves)
	switch code := status.Code(err); {
	case code == codes.PermissionDenied, code == codes.FailedPrecondition:
		return err
	case err != nil:
		return fmt.Errorf("%s, so it is unknown who gets %s: run the command again", causeOf(ctx, err), m.newNames())
	case r == nil:
		return errors.New("nothing was changed, because a node with an older release of kcoord has become the leader: run the command again")
	}
	plan.NewNames = r
	if has(r, coordinator.MoveRefused) {
		return nil
	}
	if err := m.admin.PrintNote(fmt.Sprintf("New %ss now go to %s.", m.kind.noun(), m.owner)); err != nil {
		return err
	}
	later, err := m.planNames(ctx, api, plan.GetMoves())
	if err != nil {
		return fmt.Errorf("%s now go to %s, but no existing one was moved (%s): run the command again", m.newNames(), m.owner, causeOf(ctx, err))
	}
	plan.Moves = append(plan.Moves, later...)
	return nil
}

// newNamesNote returns the plan's line about new names, or "" if the command does not change their owner.
func (m *move) newNamesNote(r *adminpb.NewNamesReport) string {
	switch {
	case has(r, coordinator.MovePlanned):
		return fmt.Sprintf("New %ss will go to %s.", m.kind.noun(), m.owner)
	case has(r, coordinator.MoveRefused):
		return fmt.Sprintf("Refused for %s: %s.", m.newNames(), table.Plain(r.GetDetail()))
	}
	return ""
}
