package admin

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rs/zerolog"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/api/controller"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage/quorum"
)

// Quorum is this node's part of a quorum. It is a *quorum.Replica.
type Quorum interface {
	Status() quorum.Status
	Describe(context.Context) (quorum.Description, error)
	AddVoter(ctx context.Context, m quorum.Member, ackWhenCommitted bool) error
	Remove(ctx context.Context, node int32, directory [16]byte) error
	Transfer(ctx context.Context, node int32) error
}

const (
	// voterChangeTimeout is how long a change of the voters waits for the previous change, or for a node to catch up.
	voterChangeTimeout = 5 * time.Second
	voterChangeBackoff = 50 * time.Millisecond
)

var errAlone = status.Error(codes.FailedPrecondition, "this kcoord runs alone: https://github.com/kcoord/kcoord/blob/main/docs/operate/quorum.md#grow-from-one-kcoord-to-three shows how to make it the first node of a quorum")

type quorumService struct {
	adminpb.UnimplementedQuorumServer
	replica  Quorum                    // nil if kcoord runs alone
	brokerOf func(quorum.Member) int32 // may be nil
	log      zerolog.Logger
}

// DescribeQuorum returns the leader's view, or this node's own if it does not lead.
func (q *quorumService) DescribeQuorum(ctx context.Context, _ *adminpb.DescribeQuorumRequest) (*adminpb.DescribeQuorumResponse, error) {
	if q.replica == nil {
		return nil, errAlone
	}
	own := q.replica.Status()
	d, err := q.replica.Describe(ctx)
	if errors.Is(err, quorum.ErrNotLeader) {
		d = quorum.Description{Leader: -1, Term: own.Term, HighWatermark: -1, Voters: withoutProgress(own.Voters), Observers: withoutProgress(own.Observers)}
	} else if err != nil {
		return nil, quorumStatus(err)
	}
	resp := &adminpb.DescribeQuorumResponse{
		LeaderId: d.Leader, LeaderEpoch: int64(d.Term), HighWatermark: d.HighWatermark, Static: own.Static,
		Voters: q.members(d.Voters, d.HighWatermark), Observers: q.members(observersOf(d), d.HighWatermark),
	}
	if d.Leader >= 0 {
		resp.LeadingMs = new(d.Age.Milliseconds())
	}
	return resp, nil
}

func withoutProgress(members []quorum.Member) (all []quorum.Progress) {
	for _, m := range members {
		all = append(all, quorum.Progress{Member: m, End: -1})
	}
	return all
}

// observersOf returns the observers, without those that have been removed and have also stopped.
func observersOf(d quorum.Description) []quorum.Progress {
	return slices.DeleteFunc(slices.Clone(d.Observers), quorum.Progress.HasLeft)
}

func hasRemovedDisk(d quorum.Description, node int32) bool {
	return slices.ContainsFunc(d.Observers, func(p quorum.Progress) bool { return p.Node == node && p.HasLeft() })
}

func (q *quorumService) members(members []quorum.Progress, highWatermark int64) (all []*adminpb.QuorumMember) {
	for _, p := range members {
		m := &adminpb.QuorumMember{NodeId: p.Node, DirectoryId: directoryID(p.Member), LogEnd: p.End, Lag: -1, SilentMs: -1, Gone: p.IsGone}
		if q.brokerOf != nil {
			if broker := q.brokerOf(p.Member); broker >= 0 {
				m.BrokerId = &broker
			}
		}
		if e, ok := p.Endpoint(controller.ListenerName); ok {
			m.Address = e.Address()
		}
		if p.End >= 0 && highWatermark >= 0 {
			m.Lag = max(highWatermark-p.End, 0)
		}
		if !p.LastFetch.IsZero() {
			m.SilentMs = max(time.Since(p.LastFetch).Milliseconds(), 0)
		}
		m.DiskStalled, m.Warnings, m.DifferingSettings = p.Health.Stalled, p.Health.Warnings(), map[string]string{}
		if p.Health.HasClock {
			m.ClockOffsetMs = new(p.Health.ClockOffset.Milliseconds())
		}
		for _, d := range p.Health.Differences {
			m.DifferingSettings[d.Setting] = d.Value
		}
		all = append(all, m)
	}
	return all
}

func directoryID(m quorum.Member) string {
	if m.Directory == [16]byte{} {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(m.Directory[:])
}

// AddVoter makes an observer a voter, with the endpoints that the observer has registered.
func (q *quorumService) AddVoter(ctx context.Context, req *adminpb.VoterRequest) (resp *adminpb.VoterResponse, err error) {
	err = q.changeVoters(ctx, func(d quorum.Description) error {
		if q.replica.Status().Static {
			return quorum.ErrStatic
		}
		if voter, ok := findMember(d.Voters, &adminpb.VoterRequest{NodeId: req.GetNodeId()}); ok {
			if resp != nil {
				return errUnconfirmed
			}
			return status.Errorf(codes.FailedPrecondition, "%v is already a voter: to replace its disk, run %s first; an additional node needs its own quorum.node.id",
				voter, shell.Command("kcoord quorum remove %s", voter.Node))
		}
		m, ok := findMember(d.Observers, req)
		if !ok || m.IsGone {
			return retriable{status.Errorf(codes.NotFound, "%s is not an observer: check that it is running with quorum.bootstrap.servers set, and read its log", requestedNode(req))}
		}
		resp = &adminpb.VoterResponse{NodeId: m.Node, DirectoryId: directoryID(m), Voters: int32(len(d.Voters) + 1)}
		return q.replica.AddVoter(context.WithoutCancel(ctx), m, true)
	})
	if err != nil {
		return nil, err
	}
	audit.VoterAdded(q.log, auditCaller(ctx), req.GetNodeId())
	return resp, nil
}

// RemoveVoter removes a voter, or else an observer.
func (q *quorumService) RemoveVoter(ctx context.Context, req *adminpb.VoterRequest) (resp *adminpb.VoterResponse, err error) {
	err = q.changeVoters(ctx, func(d quorum.Description) error {
		m, isVoter := findMember(d.Voters, req)
		observer, isObserver := findMember(observersOf(d), req)
		voters := len(d.Voters)
		switch {
		case isVoter && q.replica.Status().Static:
			return quorum.ErrStatic
		case isVoter && voters == 1:
			return status.Errorf(codes.FailedPrecondition, "node %d is the last voter: add another one first", m.Node)
		case isVoter:
			voters--
		case resp != nil && (!resp.GetWasObserver() || !isObserver):
			return errUnconfirmed
		case isObserver && req.GetDirectoryId() == "" && !observer.IsGone && hasRemovedDisk(d, observer.Node):
			return status.Errorf(codes.FailedPrecondition, "the old disk of node %d is already removed: to remove the new one too, add --directory-id %s",
				observer.Node, directoryID(observer))
		case isObserver:
			m = observer
		default:
			return status.Errorf(codes.NotFound, "%s is not a voter or an observer: kcoord quorum describe lists the nodes", requestedNode(req))
		}
		// Pin the directory id for retries. Before a retry, the node may join again with a new disk, and the retry must not
		// remove that new member.
		req = &adminpb.VoterRequest{NodeId: m.Node, DirectoryId: directoryID(m)}
		resp = &adminpb.VoterResponse{NodeId: m.Node, DirectoryId: directoryID(m), Voters: int32(voters), WasObserver: !isVoter}
		return q.replica.Remove(context.WithoutCancel(ctx), m.Node, m.Directory)
	})
	if err != nil {
		return nil, err
	}
	if resp.GetWasObserver() {
		audit.ObserverRemoved(q.log, auditCaller(ctx), req.GetNodeId())
	} else {
		audit.VoterRemoved(q.log, auditCaller(ctx), req.GetNodeId())
	}
	return resp, nil
}

// retriable marks an error that may disappear within seconds.
type retriable struct{ error }

// errUnconfirmed means that an attempt timed out, and the retry found the change already in the log.
var errUnconfirmed = status.Error(codes.Unavailable, "the change is in the leader's log, but may not be committed yet: check the voters with kcoord quorum describe")

// changeVoters calls attempt to change the voters. It retries for up to voterChangeTimeout while the leader is not ready for the
// change.
func (q *quorumService) changeVoters(ctx context.Context, attempt func(quorum.Description) error) error {
	if q.replica == nil {
		return errAlone
	}
	for deadline := time.Now().Add(voterChangeTimeout); ; {
		d, err := q.replica.Describe(ctx)
		if err == nil {
			err = attempt(d)
		}
		marked, isRetriable := errors.AsType[retriable](err)
		if isRetriable {
			err = marked.error
		}
		if !isRetriable && !errors.Is(err, quorum.ErrTimedOut) && !errors.Is(err, quorum.ErrNoMajority) || time.Now().After(deadline) {
			return quorumStatus(err)
		}
		if wait.Sleep(ctx, voterChangeBackoff) != nil {
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}

// findMember returns the member that a request names. A node can appear several times, with different directory ids. If several
// entries match, findMember takes the one that responded last.
func findMember(members []quorum.Progress, req *adminpb.VoterRequest) (m quorum.Member, ok bool) {
	var latest time.Time
	for _, p := range members {
		matches := p.Node == req.GetNodeId() && (req.GetDirectoryId() == "" || req.GetDirectoryId() == directoryID(p.Member))
		if matches && !p.LastFetch.Before(latest) {
			m, ok, latest = p.Member, true, p.LastFetch
		}
	}
	return m, ok
}

func requestedNode(req *adminpb.VoterRequest) string {
	if req.GetDirectoryId() == "" {
		return fmt.Sprint("node ", req.GetNodeId())
	}
	return fmt.Sprintf("node %d (directory %s)", req.GetNodeId(), req.GetDirectoryId())
}

// TransferLeadership makes another voter the leader.
func (q *quorumService) TransferLeadership(ctx context.Context, req *adminpb.TransferLeadershipRequest) (*adminpb.TransferLeadershipResponse, error) {
	if q.replica == nil {
		return nil, errAlone
	}
	to := int32(-1)
	if req.NodeId != nil {
		to = req.GetNodeId()
	}
	if err := q.replica.Transfer(context.WithoutCancel(ctx), to); err != nil {
		return nil, quorumStatus(err)
	}
	now := q.replica.Status()
	audit.Transfer(q.log, auditCaller(ctx), now.Self.Node, now.Leader.Node)
	return &adminpb.TransferLeadershipResponse{LeaderId: now.Leader.Node}, nil
}

// quorumStatus converts an error of the replica to a gRPC status.
func quorumStatus(err error) error {
	switch _, isStatus := status.FromError(err); {
	case isStatus:
		return err
	case errors.Is(err, quorum.ErrNotLeader):
		return status.Error(codes.Unavailable, "the quorum has no leader, or the leader has changed: check with kcoord quorum describe, and try again")
	case errors.Is(err, quorum.ErrVoterNotFound):
		return status.Error(codes.NotFound, err.Error())
	case errors.Is(err, quorum.ErrInvalid), errors.Is(err, quorum.ErrStatic), errors.Is(err, quorum.ErrDuplicateVoter), errors.Is(err, quorum.ErrNoMajority):
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	return status.Error(codes.Unavailable, err.Error())
}
