package controller

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/storage/quorum"
)

// Replica is this node's part of the quorum. It is a *quorum.Replica.
type Replica interface {
	ServeConn(net.Conn)
	Status() quorum.Status
	Describe(context.Context) (quorum.Description, error)
	AddVoter(ctx context.Context, m quorum.Member, ackWhenCommitted bool) error
	RemoveVoter(ctx context.Context, node int32, directory [16]byte) error
	UpdateVoter(ctx context.Context, epoch int64, m quorum.Member, kraftVersions quorum.Range) error
}

// ListenerName is the name of the quorum port among the endpoints of a node.
const ListenerName = "CONTROLLER"

// maxRequest limits the size of a request, in bytes. Requests from Kafka's tools have about 100 bytes, and SASL tokens a few
// thousand.
const maxRequest = 64 << 10

// apis lists the requests that the port serves. All begin with version 0.
var apis = []kmsg.ApiVersionsResponseApiKey{
	{ApiKey: int16(kmsg.ApiVersions), MaxVersion: 4},
	{ApiKey: int16(kmsg.DescribeQuorum), MaxVersion: 2},
	{ApiKey: int16(kmsg.DescribeCluster), MaxVersion: 2},
	{ApiKey: int16(kmsg.AddRaftVoter), MaxVersion: 1},
	{ApiKey: int16(kmsg.RemoveRaftVoter)},
	{ApiKey: int16(kmsg.UpdateRaftVoter)},
}

// saslAPIs lists the requests that the port also serves if tools can log in.
var saslAPIs = []kmsg.ApiVersionsResponseApiKey{
	{ApiKey: int16(kmsg.SASLHandshake), MaxVersion: 1},
	{ApiKey: int16(kmsg.SASLAuthenticate), MaxVersion: 2},
}

// session serves the requests of one Kafka client, one after another.
type session struct {
	clusterID string
	replica   Replica
	log       zerolog.Logger
	caller    audit.Caller
	conn      net.Conn

	peer         *x509.Certificate // nil if the client has no certificate
	hasAllRights bool
	brokers      Brokers
	broker       *brokerConn     // nil until it is needed
	login        *access.Session // nil until the client begins SASL
	loginTimeout time.Duration
}

func (s *session) apis() []kmsg.ApiVersionsResponseApiKey {
	if s.brokers.SASL == nil {
		return apis
	}
	return slices.Concat(apis, saslAPIs)
}

// serve reads requests from in and responds to them. It returns the error that has ended the session.
func (s *session) serve(ctx context.Context, in io.Reader) error {
	defer s.close()
	for {
		if err := s.conn.SetDeadline(time.Now().Add(idleTimeout)); err != nil {
			return err
		}
		frame, err := readFrame(in, maxRequest)
		if err != nil {
			return err
		}
		response, err := s.respond(ctx, frame)
		if _, writeErr := s.conn.Write(response); err != nil || writeErr != nil {
			return cmp.Or(err, writeErr)
		}
	}
}

func readFrame(in io.Reader, limit uint32) ([]byte, error) {
	var size uint32
	if err := binary.Read(in, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > limit {
		return nil, fmt.Errorf("received %q, which does not begin a Kafka message of at most %d bytes: this port serves only other nodes and kafka-metadata-quorum",
			binary.BigEndian.AppendUint32(nil, size), limit)
	}
	frame := make([]byte, size)
	_, err := io.ReadFull(in, frame)
	return frame, err
}

// respond decodes a request, and returns the encoded response. A failed login has both a response and an error.
func (s *session) respond(ctx context.Context, frame []byte) ([]byte, error) {
	if s.login != nil && s.login.AcceptsTokens() && s.login.IsToken(frame) {
		return s.login.Token(frame)
	}
	var h wire.Header
	if len(frame) < wire.MinHeaderSize || h.Parse(frame) > len(frame) {
		return nil, wire.ErrMalformed
	}
	isServed := slices.ContainsFunc(s.apis(), func(api kmsg.ApiVersionsResponseApiKey) bool {
		return api.ApiKey == h.Key && h.Version >= 0 && h.Version <= api.MaxVersion
	})
	if !isServed && h.Key == int16(kmsg.ApiVersions) { // the client then tries a lower version (KIP-511)
		return wire.AppendResponse(nil, h.CorrelationID, &kmsg.ApiVersionsResponse{ErrorCode: kerr.UnsupportedVersion.Code, ApiKeys: apis[:1]}), nil
	}
	if !isServed {
		return nil, fmt.Errorf("the quorum port does not serve %s v%d: applications must use the address of --listen", kmsg.NameForKey(h.Key), h.Version)
	}
	req := kmsg.RequestForKey(h.Key)
	req.SetVersion(h.Version)
	if req.IsFlexible() {
		if complete, err := h.ParseTags(frame); !complete || err != nil {
			return nil, wire.ErrMalformed
		}
	}
	if err := wire.DecodeRequest(req, frame[h.Size:]); err != nil {
		return nil, err
	}
	s.caller.ClientID = string(h.ClientID)
	resp, err := s.handle(ctx, req)
	if resp == nil {
		return nil, err
	}
	resp.SetVersion(h.Version)
	return wire.AppendResponse(nil, h.CorrelationID, resp), err
}

func (s *session) handle(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if s.login != nil {
		if err := s.login.Admit(req.Key()); err != nil {
			return nil, err
		}
	}
	switch req.(type) {
	case *kmsg.ApiVersionsRequest:
		return s.apiVersions(req.GetVersion()), nil
	case *kmsg.SASLHandshakeRequest, *kmsg.SASLAuthenticateRequest:
		return s.authenticate(ctx, req)
	}
	if refusal, err := s.authorize(ctx, req); refusal != nil || err != nil {
		return refusal, err
	}
	switch req := req.(type) {
	case *kmsg.DescribeQuorumRequest:
		return s.describeQuorum(ctx, req), nil
	case *kmsg.DescribeClusterRequest:
		return s.describeCluster(req), nil
	case *kmsg.AddRaftVoterRequest:
		return s.addVoter(ctx, req), nil
	case *kmsg.RemoveRaftVoterRequest:
		return s.removeVoter(ctx, req), nil
	case *kmsg.UpdateRaftVoterRequest:
		return s.updateVoter(ctx, req), nil
	}
	return nil, wire.ErrMalformed
}
