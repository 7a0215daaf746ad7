package controller

import (
	"context"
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

// maxRequest is the largest request in bytes. Those of Kafka's tools have about 100.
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

// session serves the requests of one Kafka client, one after another.
type session struct {
	clusterID string
	replica   Replica
	log       zerolog.Logger
	caller    audit.Caller // its User is the subject of the client's certificate
}

// serve reads requests from in and responds on conn. It returns the error that has ended the session.
func (s *session) serve(ctx context.Context, in io.Reader, conn net.Conn) error {
	for {
		if err := conn.SetDeadline(time.Now().Add(idleTimeout)); err != nil {
			return err
		}
		frame, err := readFrame(in)
		if err != nil {
			return err
		}
		response, err := s.respond(ctx, frame)
		if err != nil {
			return err
		}
		if _, err := conn.Write(response); err != nil {
			return err
		}
	}
}

func readFrame(in io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(in, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > maxRequest {
		return nil, fmt.Errorf("the client sent %q, which does not begin a Kafka request of at most %d bytes: this port serves only other nodes and kafka-metadata-quorum",
			binary.BigEndian.AppendUint32(nil, size), maxRequest)
	}
	frame := make([]byte, size)
	_, err := io.ReadFull(in, frame)
	return frame, err
}

// respond decodes a request, and returns the encoded response.
func (s *session) respond(ctx context.Context, frame []byte) ([]byte, error) {
	var h wire.Header
	if len(frame) < wire.MinHeaderSize || h.Parse(frame) > len(frame) {
		return nil, wire.ErrMalformed
	}
	isServed := slices.ContainsFunc(apis, func(api kmsg.ApiVersionsResponseApiKey) bool {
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
	resp := s.handle(ctx, req)
	resp.SetVersion(h.Version)
	return wire.AppendResponse(nil, h.CorrelationID, resp), nil
}

func (s *session) handle(ctx context.Context, req kmsg.Request) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.DescribeQuorumRequest:
		return s.describeQuorum(ctx, req)
	case *kmsg.DescribeClusterRequest:
		return s.describeCluster(req)
	case *kmsg.AddRaftVoterRequest:
		return s.addVoter(ctx, req)
	case *kmsg.RemoveRaftVoterRequest:
		return s.removeVoter(ctx, req)
	case *kmsg.UpdateRaftVoterRequest:
		return s.updateVoter(ctx, req)
	}
	return s.apiVersions(req.GetVersion())
}
