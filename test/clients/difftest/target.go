//go:build kafka && full

package difftest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// target is one of the two coordinators, with the state that a sequence needs.
type target struct {
	addr  rig.Address
	conns []*conn
	// members and slots contain the identities that clients have received.
	members map[string]string // member id → name in the compared responses
	slots   [slots]slot
	// producers contains the producers of each transactional id, with the latest one last. pids contains a name for
	// each producer id.
	producers [txnIDs][]producer
	pids      map[int64]string
	ids       map[string][16]byte // topic ids by name
	sequences map[log]int32       // the next sequence number of each producer and partition
	// coordinatorEpoch is the coordinator epoch of the last marker.
	coordinatorEpoch int32
	// Kafka answers only the latest join and the latest sync of a member. parked holds the op of each such request by
	// its parkKey.
	parked     map[string]int
	unanswered map[int]bool
	own        [ownTopics]ownTopic // the topics that the sequence creates itself
	past       [][16]byte          // ids of deleted topics
	blocking   map[int]bool        // ops with other ops behind them on the same connection
	blocked    bool                // an unanswered op blocks others: kcoord processes them and Kafka does not
}

// parkKey returns the key of a request. If another request with the same key follows, Kafka never answers the first
// one. Requests that Kafka always answers have the key "".
func parkKey(req kmsg.Request) string {
	switch r := req.(type) {
	case *kmsg.JoinGroupRequest:
		if r.MemberID != "" {
			return "join " + r.Group + " " + r.MemberID
		}
	case *kmsg.SyncGroupRequest:
		return "sync " + r.Group + " " + r.MemberID
	}
	return ""
}

func (t *target) noteParked(op int, req kmsg.Request) {
	key := parkKey(req)
	if key == "" {
		return
	}
	if earlier, ok := t.parked[key]; ok {
		t.markUnanswered(earlier)
	}
	t.parked[key] = op
}

// markUnanswered is called for an op that Kafka never answers. Kafka does not answer later ops on the same connection
// either.
func (t *target) markUnanswered(op int) {
	t.unanswered[op] = true
	t.blocked = t.blocked || t.blocking[op]
}

// slot is a client, with the identity that it received last.
type slot struct {
	member     string
	generation int32
	protocol   *string
	// assigned is the latest assignment from a consumer group, and before is the previous one.
	assigned, before []kmsg.ConsumerGroupHeartbeatRequestTopic
}

// conn is a connection. It carries one request or burst at a time.
type conn struct {
	nc   net.Conn
	busy bool
}

// answer is the response to an op, or the error that occurred instead.
type answer struct {
	op   int
	req  kmsg.Request
	resp kmsg.Response
	err  error
	c    *conn
	more bool // more responses will follow on the connection
}

func (t *target) conn() (*conn, error) {
	for _, c := range t.conns {
		if !c.busy {
			c.busy = true
			return c, nil
		}
	}
	nc, err := net.DialTimeout("tcp", string(t.addr), patience)
	if err != nil {
		return nil, err
	}
	c := &conn{nc: nc, busy: true}
	t.conns = append(t.conns, c)
	// A completed request proves that the connection was accepted. Otherwise the next request on this connection could
	// be overtaken by later ones on other connections.
	hello := kmsg.NewPtrApiVersionsRequest()
	_, err = roundTrip(nc, hello)
	return c, err
}

// disconnect closes the connections that wait for a response. The coordinator must handle this without errors.
func (t *target) disconnect() {
	for _, c := range t.conns {
		if c.busy {
			c.nc.Close()
		}
	}
}

// ask sends a request that is not an op.
func (t *target) ask(req kmsg.Request) (kmsg.Response, error) {
	c, err := t.conn()
	if err != nil {
		return nil, err
	}
	c.busy = false
	return roundTrip(c.nc, req)
}

// describeGroups describes the sequence's groups.
func (t *target) describeGroups(prefix string) (*kmsg.DescribeGroupsResponse, error) {
	resp, err := t.ask(&kmsg.DescribeGroupsRequest{Groups: []string{prefix + "g", prefix + "other"}})
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.DescribeGroupsResponse), nil
}

func (t *target) drop(c *conn) {
	c.nc.Close()
	for i := range t.conns {
		if t.conns[i] == c {
			t.conns = append(t.conns[:i], t.conns[i+1:]...)
			return
		}
	}
}

func (t *target) close() {
	for _, c := range t.conns {
		c.nc.Close()
	}
	t.conns = nil
}

// crash kills kcoord, starts it again, and waits until it responds as before.
func (t *target) crash(prefix string) error {
	t.close()
	n := sharedKcoord().node
	n.CrashAndRestart()
	n.AwaitReady()
	return t.waitCompleted(prefix)
}

// The compared requests do not use rawclient. They need their own client ids and correlation ids, can be parked without
// a time limit, and their responses are checked more strictly.

func encode(req kmsg.Request, correlation int32, clientID *string) []byte {
	if clientID == nil {
		return kmsg.NewRequestFormatter().AppendRequest(nil, req, correlation)
	}
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID(*clientID)).AppendRequest(nil, req, correlation)
}

var errClosed = errors.New("closed")

func roundTrip(nc net.Conn, req kmsg.Request) (kmsg.Response, error) {
	if _, err := nc.Write(encode(req, 0, nil)); err != nil {
		return nil, errClosed
	}
	return receive(nc, req, 0)
}

// receive reads the response to a request.
func receive(nc net.Conn, req kmsg.Request, correlation int32) (kmsg.Response, error) {
	var size [4]byte
	if _, err := io.ReadFull(nc, size[:]); err != nil {
		return nil, errClosed
	}
	b := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(nc, b); err != nil {
		return nil, fmt.Errorf("the response is truncated: %w", err)
	}
	if len(b) < 4 || int32(binary.BigEndian.Uint32(b)) != correlation {
		return nil, fmt.Errorf("the response does not belong to request %d", correlation)
	}
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	isVersions := kmsg.Key(req.Key()) == kmsg.ApiVersions
	if isVersions && len(b) > 5 && binary.BigEndian.Uint16(b[4:]) == uint16(kerr.UnsupportedVersion.Code) {
		resp.SetVersion(0)
	}
	at := 4
	if resp.IsFlexible() && !isVersions {
		at++
	}
	if len(b) < at {
		return nil, errors.New("the response has no header")
	}
	if err := resp.ReadFrom(b[at:]); err != nil {
		return nil, fmt.Errorf("the response cannot be decoded: %w", err)
	}
	if again := resp.AppendTo(nil); len(again) != len(b)-at {
		return nil, fmt.Errorf("the response has %d bytes, but %d when it is encoded again", len(b)-at, len(again))
	}
	return resp, nil
}

// deleteEmptyGroups deletes the sequence's groups without offsets. An aborted transaction can leave such a group.
// kcoord removes the group when it restarts, and Kafka removes it with the next retention check.
func (t *target) deleteEmptyGroups(prefix string) error {
	for _, g := range []string{"g", "other"} {
		f := kmsg.NewPtrOffsetFetchRequest()
		f.Version, f.Group, f.RequireStable = 7, prefix+g, true
		for name, ps := range map[string][]int32{"dt-a": {0, 1, 2, 3}, "dt-b": {0}} {
			f.Topics = append(f.Topics, kmsg.OffsetFetchRequestTopic{Topic: name, Partitions: ps})
		}
		resp, err := rig.Ask[*kmsg.OffsetFetchResponse](t.addr, f)
		if err != nil {
			return err
		}
		if !hasNoOffsets(resp) {
			continue
		}
		d := kmsg.NewPtrDeleteGroupsRequest()
		d.Groups = []string{prefix + g}
		if _, err := rig.Ask[*kmsg.DeleteGroupsResponse](t.addr, d); err != nil {
			return err
		}
	}
	return nil
}

// hasNoOffsets reports whether a group has neither committed nor pending offsets.
func hasNoOffsets(r *kmsg.OffsetFetchResponse) bool {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 || p.Offset != -1 {
				return false
			}
		}
	}
	return r.ErrorCode == 0
}
