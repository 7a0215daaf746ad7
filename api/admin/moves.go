package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/wait"
)

type moves struct {
	adminpb.UnimplementedMovesServer
	node        func() *coordinator.Node
	log         zerolog.Logger
	draining    <-chan struct{}
	watchesOnly bool
}

var errWatchesOnly = status.Error(codes.FailedPrecondition, "kcoord watch coordinates nothing, so all names stay with the broker: to move them, run kcoord serve")

type moveStream = grpc.ServerStreamingServer[adminpb.MovesResponse]

// PlanMoves checks whether groups or transactional ids can move between kcoord and the broker. It moves nothing.
func (m *moves) PlanMoves(req *adminpb.MovesRequest, stream moveStream) error {
	return m.run(req, stream, true)
}

// ApplyMoves moves groups or transactional ids between kcoord and the broker.
func (m *moves) ApplyMoves(req *adminpb.MovesRequest, stream moveStream) error {
	return m.run(req, stream, false)
}

func (m *moves) run(req *adminpb.MovesRequest, stream moveStream, dryRun bool) error {
	kind := audit.Move{IsTxn: len(req.GetTransactionalIds()) > 0 || req.GetNewTransactionalIds(), ToBroker: req.GetTo() == OwnerBroker}
	switch {
	case m.watchesOnly:
		return errWatchesOnly
	case !kind.ToBroker && req.GetTo() != OwnerKcoord:
		return status.Errorf(codes.InvalidArgument, "%q is not an owner: use %s or %s", req.GetTo(), OwnerKcoord, OwnerBroker)
	case kind.IsTxn && (len(req.GetGroups()) > 0 || req.GetNewGroups()):
		return status.Error(codes.InvalidArgument, "name either groups or transactional ids")
	}
	if err := m.node().CheckOwners(); err != nil {
		return status.Errorf(codes.FailedPrecondition, "nothing can be moved: %v", err)
	}
	names := slices.Compact(slices.Sorted(slices.Values(slices.Concat(req.GetGroups(), req.GetTransactionalIds()))))
	n, by := m.node(), auditCaller(stream.Context())
	if req.GetNewGroups() || req.GetNewTransactionalIds() {
		if err := m.moveNewNames(n, kind, moveOptions(kind, req, dryRun), stream); err != nil || len(names) == 0 {
			return err
		}
	}
	ctx, cancel := context.WithCancel(history.WithActor(stream.Context(), actorOf(stream.Context())))
	defer cancel()

	reports := reportQueue{changed: make(chan struct{}, 1)}
	go func() {
		running := map[string]bool{}
		report := func(r coordinator.MoveReport) {
			delete(running, r.Name)
			if r.Status == coordinator.MoveDone {
				kind.Done(m.log, by, r.Name)
			} else if r.HasChangedGuard {
				kind.GuardChanged(m.log, by, r.Name)
			} else if r.Status == coordinator.MoveWaiting {
				kind.Waiting(m.log, by, r.Name)
			} else if r.Status == coordinator.MoveRunning && !dryRun {
				running[r.Name] = true
			}
			reports.update(func() { reports.unsent = append(reports.unsent, moveReport(r)) })
		}
		var reportErr error
		err := n.Move(ctx, names, moveOptions(kind, req, dryRun), func(r coordinator.MoveReport) {
			reportErr = cmp.Or(reportErr, panics.Catch(func() { report(r) }))
		})
		for name := range running {
			reportErr = cmp.Or(reportErr, panics.Catch(func() { kind.Unconfirmed(m.log, by, name) }))
		}
		reports.update(func() { reports.isOver, reports.err = true, cmp.Or(err, reportErr) })
	}()
	return reports.send(stream, m.draining)
}

func moveOptions(kind audit.Move, req *adminpb.MovesRequest, dryRun bool) coordinator.MoveOptions {
	o := coordinator.MoveOptions{Kind: entity.Group, To: ownership.Kcoord, DryRun: dryRun, Force: req.GetForce(), Now: req.GetNow()}
	if kind.IsTxn {
		o.Kind = entity.Txn
	}
	if kind.ToBroker {
		o.To = ownership.Broker
	}
	return o
}

func moveReport(r coordinator.MoveReport) *adminpb.MoveReport {
	return &adminpb.MoveReport{
		Name: r.Name, Status: string(r.Status), Detail: validText(r.Detail), State: r.State, HeldMs: r.Held.Milliseconds(),
		Type: r.Type, Members: int32(r.Members), Offsets: int32(r.Offsets), Cancels: r.Cancels, Stays: unlessZero(r.Stays),
	}
}

// reportQueue buffers the progress reports of ApplyMoves, so that a caller that does not read them cannot delay the moves. Such a
// delay would block Kafka clients, because they wait while their group or transactional id changes its owner.
type reportQueue struct {
	changed chan struct{}

	mu     sync.Mutex
	unsent []*adminpb.MoveReport
	isOver bool
	err    error
}

func (q *reportQueue) update(change func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	change()
	wait.Signal(q.changed)
}

// send sends all reports, and returns the result of the moves.
func (q *reportQueue) send(stream moveStream, draining <-chan struct{}) error {
	const perResponse = 1000             // stays far below the 4 MiB that gRPC clients accept by default
	const gather = 20 * time.Millisecond // collects reports, so that not every step of every move needs its own response
	for {
		interrupted := waitFor(stream.Context(), draining, q.changed) // even after an interruption, send the results that are queued
		q.mu.Lock()
		unsent, isOver, err := q.unsent, q.isOver, q.err
		q.unsent = nil
		q.mu.Unlock()
		for part := range slices.Chunk(unsent, perResponse) {
			if err := stream.Send(&adminpb.MovesResponse{Moves: part}); err != nil {
				return err
			}
		}
		if isOver {
			return moveStatus(err)
		}
		if interrupted != nil {
			return interrupted
		}
		time.Sleep(gather)
	}
}

// moveStatus converts an error of a whole request, not of one group or transactional id, to a gRPC status.
func moveStatus(err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return status.FromContextError(err).Err()
	}
	return inspect.Status(err)
}

// ResumeMirror lets kcoord copy a group's offsets to the broker again, after a client has bypassed kcoord and committed there.
func (m *moves) ResumeMirror(ctx context.Context, req *adminpb.ResumeMirrorRequest) (*adminpb.ResumeMirrorResponse, error) {
	if err := m.node().CheckOwners(); err != nil {
		return nil, status.Errorf(codes.FailedPrecondition, "nothing is mirrored: %v", err)
	}
	switch err := m.node().ResumeMirror(ctx, req.GetGroup()); {
	case errors.Is(err, coordinator.ErrBypassed):
		return nil, status.Errorf(codes.FailedPrecondition, "group %q: %s", req.GetGroup(), errorText(err))
	case err != nil:
		return nil, status.Errorf(codes.Unavailable, "group %q: %s", req.GetGroup(), errorText(err))
	}
	audit.MirrorResumed(m.log, auditCaller(ctx), req.GetGroup())
	return &adminpb.ResumeMirrorResponse{}, nil
}
