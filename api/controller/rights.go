package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/hostacl"
)

var errBroker = errors.New("cannot ask a broker about the client's rights")

// rights contains the right that Kafka's controller requires for each request.
var rights = map[kmsg.Key]access.Right{
	kmsg.DescribeQuorum:  access.ClusterDescribe,
	kmsg.DescribeCluster: access.ClusterAlter,
	kmsg.AddRaftVoter:    access.ClusterAlter,
	kmsg.RemoveRaftVoter: access.ClusterAlter,
	kmsg.UpdateRaftVoter: access.ClusterAction,
}

// authenticate passes a SASL request to the broker. From then on, the tool's certificate gives it no rights.
func (s *session) authenticate(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	if s.login == nil {
		s.close()
		if s.broker, err = dialBroker(ctx, s.brokers.SASL, s.peer); err != nil {
			return nil, err
		}
		s.hasAllRights, s.caller.Principal = false, ""
		s.login = access.NewSession(s.broker, s.loginTimeout, func(error) { s.conn.Close() })
	}
	return s.login.Handle(req)
}

// authorize returns nil if the tool may send the request, and otherwise the error response. Tools send few requests, so
// there is no cache.
func (s *session) authorize(ctx context.Context, req kmsg.Request) (refusal kmsg.Response, err error) {
	if s.hasAllRights {
		return nil, nil
	}
	if s.broker == nil {
		if s.peer == nil || s.brokers.Certificate == nil {
			return refuse(req, "kcoord cannot identify the client: authenticate as on kcoord's listeners, or use a node's certificate. If the cluster has neither TLS nor SASL, use sudo."), nil
		}
		if s.broker, err = dialBroker(ctx, s.brokers.Certificate, s.peer); err != nil {
			return nil, err
		}
	}
	key := kmsg.Key(req.Key())
	isAllowed, err := access.Allowed(s.broker, rights[key], access.Cluster)
	if isAllowed {
		isAllowed, err = s.isAllowedAtHost(ctx, rights[key])
	}
	switch {
	case err != nil:
		return nil, err
	case !isAllowed:
		return refuse(req, fmt.Sprintf("%s needs the right %s.", key.Name(), rights[key])), nil
	case key == kmsg.AddRaftVoter || key == kmsg.RemoveRaftVoter: // these requests go into the audit log, which needs the tool's principal
		principal, err := access.Principal(s.broker)
		s.caller.Principal = cmp.Or(principal, s.caller.Principal)
		return nil, err
	}
	return nil, nil
}

// operations maps each right in the table rights to its ACL operation.
var operations = map[access.Right]kmsg.ACLOperation{
	access.ClusterDescribe: kmsg.ACLOperationDescribe, access.ClusterAlter: kmsg.ACLOperationAlter, access.ClusterAction: kmsg.ACLOperationClusterAction,
}

// isAllowedAtHost applies the ACLs that name a host. The broker cannot apply them, because it sees kcoord's address instead of
// the tool's.
func (s *session) isAllowedAtHost(ctx context.Context, r access.Right) (bool, error) {
	set, err := s.brokers.HostACLs(ctx)
	if err != nil || set.IsEmpty() {
		return err == nil, err
	}
	principal, err := access.Principal(s.broker)
	if err != nil {
		return false, err
	}
	limits, err := set.LimitsOf(hostacl.Client{Principal: principal, Addr: s.conn.RemoteAddr(), Via: s.broker.conn.LocalAddr(), Broker: s.broker})
	return err == nil && !limits.Denies(kmsg.ACLResourceTypeCluster, operations[r], access.Cluster), err
}

func refuse(req kmsg.Request, reason string) kmsg.Response {
	code, message := kerr.ClusterAuthorizationFailed.Code, new("Cluster authorization failed. "+reason)
	resp := req.ResponseKind()
	switch r := resp.(type) {
	case *kmsg.DescribeQuorumResponse:
		r.ErrorCode, r.ErrorMessage = code, message
	case *kmsg.DescribeClusterResponse:
		r.ErrorCode, r.ErrorMessage = code, message
	case *kmsg.AddRaftVoterResponse:
		r.ErrorCode, r.ErrorMessage = code, message
	case *kmsg.RemoveRaftVoterResponse:
		r.ErrorCode, r.ErrorMessage = code, message
	case *kmsg.UpdateRaftVoterResponse:
		r.ErrorCode = code
	}
	return resp
}

// close ends the tool's connection to the broker, and its login.
func (s *session) close() {
	if s.broker != nil {
		s.broker.close()
	}
	if s.login != nil {
		s.login.Close()
	}
}
