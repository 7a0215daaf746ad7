package controller

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/storage/quorum"
)

// addVoter ignores the timeout in the request, like Kafka.
func (s *session) addVoter(ctx context.Context, req *kmsg.AddRaftVoterRequest) kmsg.Response {
	m := quorum.Member{Node: req.VoterID, Directory: req.VoterDirectoryID}
	for _, l := range req.Listeners {
		m.Endpoints = append(m.Endpoints, quorum.Endpoint{Name: l.Name, Host: l.Host, Port: l.Port})
	}
	err := s.checkCluster(req.ClusterID)
	if err == nil {
		err = s.replica.AddVoter(ctx, m, req.Version == 0 || req.AckWhenCommitted)
	}
	if err == nil {
		audit.VoterAdded(s.log, s.caller, m.Node)
	} else if errors.Is(err, quorum.ErrTimedOut) || errors.Is(err, quorum.ErrNotLeader) {
		audit.Unconfirmed(s.log, s.caller, "AddRaftVoter", err)
	}
	return &kmsg.AddRaftVoterResponse{ErrorCode: errorCode(err), ErrorMessage: errorMessage(err)}
}

func (s *session) removeVoter(ctx context.Context, req *kmsg.RemoveRaftVoterRequest) kmsg.Response {
	err := s.checkCluster(req.ClusterID)
	if err == nil {
		err = s.replica.RemoveVoter(ctx, req.VoterID, req.VoterDirectoryID)
	}
	if err == nil {
		audit.VoterRemoved(s.log, s.caller, req.VoterID)
	} else if errors.Is(err, quorum.ErrTimedOut) || errors.Is(err, quorum.ErrNotLeader) {
		audit.Unconfirmed(s.log, s.caller, "RemoveRaftVoter", err)
	}
	return &kmsg.RemoveRaftVoterResponse{ErrorCode: errorCode(err), ErrorMessage: errorMessage(err)}
}

func (s *session) updateVoter(ctx context.Context, req *kmsg.UpdateRaftVoterRequest) kmsg.Response {
	m := quorum.Member{Node: req.VoterID, Directory: req.VoterDirectoryID}
	for _, l := range req.Listeners {
		m.Endpoints = append(m.Endpoints, quorum.Endpoint{Name: l.Name, Host: l.Host, Port: l.Port})
	}
	err := s.checkCluster(req.ClusterID)
	if err == nil {
		versions := quorum.Range{Min: req.KRaftVersionFeature.MinSupportedVersion, Max: req.KRaftVersionFeature.MaxSupportedVersion}
		err = s.replica.UpdateVoter(ctx, int64(req.CurrentLeaderEpoch), m, versions)
	}
	if err == nil {
		audit.Line(s.log, "quorum").EmbedObject(s.caller).Str("undo", "not needed: a running voter restores its endpoints").Msgf("updated the endpoints of node %d", m.Node)
	}
	status := s.replica.Status()
	leader := kmsg.UpdateRaftVoterResponseCurrentLeader{LeaderID: -1, LeaderEpoch: int32(status.Term)}
	if status.HasLeader {
		e, _ := status.Leader.Endpoint(ListenerName)
		leader.LeaderID, leader.Host, leader.Port = status.Leader.Node, e.Host, int32(e.Port)
	}
	return &kmsg.UpdateRaftVoterResponse{ErrorCode: errorCode(err), CurrentLeader: leader}
}

var errOtherCluster = errors.New("the request is for another cluster")

// checkCluster checks the cluster id of a request. Kafka's tool sends none.
func (s *session) checkCluster(id *string) error {
	if id != nil && *id != s.clusterID {
		return fmt.Errorf("%w: this quorum has the cluster id %s", errOtherCluster, s.clusterID)
	}
	return nil
}

var errorCodes = []struct {
	err   error
	kafka *kerr.Error
}{
	{errOtherCluster, kerr.InconsistentClusterID},
	{quorum.ErrNotLeader, kerr.NotLeaderForPartition},
	{quorum.ErrShuttingDown, kerr.BrokerNotAvailable},
	{context.Canceled, kerr.BrokerNotAvailable},
	{quorum.ErrInvalid, kerr.InvalidRequest},
	{quorum.ErrNoMajority, kerr.InvalidRequest},
	{quorum.ErrTimedOut, kerr.RequestTimedOut},
	{quorum.ErrStatic, kerr.UnsupportedVersion},
	{quorum.ErrDuplicateVoter, kerr.DuplicateVoter},
	{quorum.ErrVoterNotFound, kerr.VoterNotFound},
	{quorum.ErrFencedTerm, kerr.FencedLeaderEpoch},
	{quorum.ErrUnknownTerm, kerr.UnknownLeaderEpoch},
}

func errorCode(err error) int16 {
	if err == nil {
		return 0
	}
	for _, c := range errorCodes {
		if errors.Is(err, c.err) {
			return c.kafka.Code
		}
	}
	return kerr.UnknownServerError.Code
}

// errorMessage returns the text that Kafka's tool prints. It returns nil for quorum.ErrNotLeader, because a follower in Kafka
// sends no text either.
func errorMessage(err error) *string {
	if err == nil || errors.Is(err, quorum.ErrNotLeader) {
		return nil
	}
	return new(err.Error())
}
