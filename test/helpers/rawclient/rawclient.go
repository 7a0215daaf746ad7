// Package rawclient sends Kafka requests to one address, for load and fault tests. Unlike a real client, it never
// retries, and it does not look for the coordinator.
package rawclient

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Request versions: the newest ones that still use topic names.
const (
	CommitVersion    = 9
	FetchVersion     = 9
	joinVersion      = 9
	syncVersion      = 5
	HeartbeatVersion = 4
)

// Formatter encodes requests.
var Formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("soak"))

// Conn is a connection for requests that are sent one after the other.
type Conn struct {
	net.Conn
	In *bufio.Reader
}

// ResponseTimeout is the longest time to wait for a response.
const ResponseTimeout = time.Minute

// Dial connects to an address.
func Dial(addr string) (*Conn, error) {
	nc, err := net.DialTimeout("tcp", addr, ResponseTimeout)
	if err != nil {
		return nil, fmt.Errorf("rawclient: connecting: %w", err)
	}
	return New(nc), nil
}

// New uses an open connection.
func New(nc net.Conn) *Conn { return &Conn{nc, bufio.NewReaderSize(nc, 512)} }

// Send writes a request.
func (w *Conn) Send(req kmsg.Request) error {
	_, err := w.Write(Formatter.AppendRequest(nil, req, 1))
	return err
}

// Do sends a request and waits for its response.
func Do[T kmsg.Response](w *Conn, req kmsg.Request, resp T) (T, error) {
	if err := w.SetDeadline(time.Now().Add(ResponseTimeout)); err != nil {
		return resp, err
	}
	if err := w.Send(req); err != nil {
		return resp, err
	}
	b, err := ReadResponse(w.In)
	if err != nil {
		return resp, err
	}
	return resp, Parse(b, req.GetVersion(), resp)
}

// ReadResponse reads the bytes of one response.
func ReadResponse(in *bufio.Reader) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(in, size[:]); err != nil {
		return nil, err
	}
	b := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(in, b)
	return b, err
}

// Parse decodes a response.
func Parse(b []byte, version int16, resp kmsg.Response) error {
	resp.SetVersion(version)
	head := 4
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		head++ // empty list of tagged fields
	}
	if len(b) < head {
		return errors.New("rawclient: the response has no header")
	}
	return resp.ReadFrom(b[head:])
}

// JoinRequest returns a consumer's JoinGroup request.
func JoinRequest(group, member string, session time.Duration) *kmsg.JoinGroupRequest {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Version, req.Group, req.MemberID, req.ProtocolType = joinVersion, group, member, "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = int32(session.Milliseconds()), int32(session.Milliseconds())
	protocol := kmsg.NewJoinGroupRequestProtocol()
	protocol.Name, protocol.Metadata = "range", []byte{0, 1, 0, 0, 0, 0, 0, 0, 0, 0}
	req.Protocols = append(req.Protocols, protocol)
	return req
}

// SyncRequest returns a member's SyncGroup request. Only the leader's request has assignments.
func SyncRequest(group, member string, generation int32, members []kmsg.JoinGroupResponseMember) *kmsg.SyncGroupRequest {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Version, req.Group, req.MemberID, req.Generation = syncVersion, group, member, generation
	req.ProtocolType, req.Protocol = new("consumer"), new("range")
	for _, m := range members {
		a := kmsg.NewSyncGroupRequestGroupAssignment()
		a.MemberID, a.MemberAssignment = m.MemberID, []byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 0}
		req.GroupAssignment = append(req.GroupAssignment, a)
	}
	return req
}

// CommitRequest returns a request that commits the same offset for n partitions of a topic.
func CommitRequest(group, member string, generation int32, topic string, from, n int, offset int64, metadata *string) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.MemberID, req.Generation = CommitVersion, group, member, generation
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic = topic
	for i := range n {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.Metadata = int32(from+i), offset, metadata
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	return req
}

// FetchRequest returns a request for a group's offsets of n partitions. If n is 0, it requests all offsets.
func FetchRequest(group, topic string, from, n int) *kmsg.OffsetFetchRequest {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version = FetchVersion
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group, g.MemberEpoch = group, -1
	if n > 0 {
		t := kmsg.NewOffsetFetchRequestGroupTopic()
		t.Topic = topic
		for i := range n {
			t.Partitions = append(t.Partitions, int32(from+i))
		}
		g.Topics = append(g.Topics, t)
	}
	req.Groups = append(req.Groups, g)
	return req
}

// FetchedOffsets returns the offsets in the response to a FetchRequest for some partitions, or its first error code.
func FetchedOffsets(resp *kmsg.OffsetFetchResponse) (offsets []int64, err error) {
	if err = kerr.ErrorForCode(resp.Groups[0].ErrorCode); err != nil {
		return nil, err
	}
	for _, p := range resp.Groups[0].Topics[0].Partitions {
		offsets, err = append(offsets, p.Offset), cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
	}
	return offsets, err
}
