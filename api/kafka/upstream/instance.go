package upstream

import (
	"context"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/internal/exchange"
)

// SoftwareName is the client name in ApiVersions requests of kcoord and its commands. A kcoord that receives such a request adds
// the random id of its own process to the response. This id is called the instance.
const SoftwareName = "kcoord"

// QuorumPrefix is the prefix of a quorum's instance id. All nodes share this id, because they have the same groups.
const QuorumPrefix = "quorum-"

// instanceTag is the tagged field of ApiVersions responses that contains the instance id, which identifies a kcoord. It does not
// collide with Kafka's own tags, which are small numbers.
const instanceTag = 0x6b636f // "kco"

// SetInstance adds the instance id, which identifies this kcoord, to an ApiVersions response. The version of the response must be
// at least 3.
func SetInstance(resp *kmsg.ApiVersionsResponse, instance string) {
	resp.UnknownTags = kmsg.Tags{}
	resp.UnknownTags.Set(instanceTag, []byte(instance))
}

// Instance returns the instance id of the kcoord at the other end of a new connection, or "" if it is not a kcoord. An address
// cannot identify a kcoord, because one kcoord can have many: several names, networks, mapped ports and gateway ports. Close the
// connection afterwards: a broker accepts only one ApiVersions request before a SASL login.
func Instance(ctx context.Context, nc net.Conn) (instance string, err error) {
	r, err := Identify(ctx, nc)
	return r.Instance, err
}

// leaderTag is the tagged field that tells whether a node of a quorum has a leader.
const leaderTag = 0x6b636c // "kcl"

// SetHasLeader adds a tag to the response that says whether this node leads its quorum or reaches the leader. Call it after
// SetInstance.
func SetHasLeader(resp *kmsg.ApiVersionsResponse, hasLeader bool) {
	resp.UnknownTags.Set(leaderTag, strconv.AppendBool(nil, hasLeader))
}

// nodeTag is the tagged field with the id of a node in its quorum.
const nodeTag = 0x6b636e // "kcn"

// SetNode adds a tag to the response with the id of the responding node in its quorum. Call it after SetInstance.
func SetNode(resp *kmsg.ApiVersionsResponse, node int32) {
	resp.UnknownTags.Set(nodeTag, strconv.AppendInt(nil, int64(node), 10))
}

// ProbeID is the client id with which a kcoord tests its own client port, or that of another kcoord. A connection with this id is
// not listed as a client. If the connection sends a FindCoordinator whose key is ProbeID too, kcoord answers the request itself,
// and never passes it to the broker.
const ProbeID = "kcoord-probe"

// Responder describes the other end of a connection.
type Responder struct {
	Instance string // empty unless it is a kcoord
	// HasLeader and LacksLeader tell whether the node knows a leader of its quorum. Both are false outside a quorum.
	HasLeader, LacksLeader bool
	// HasNode is true if Node holds the responder's id in its quorum. It is false outside a quorum.
	HasNode bool
	Node    int32
}

// Identify is like Instance, but also tells whether the kcoord has a leader.
func Identify(ctx context.Context, nc net.Conn) (r Responder, err error) {
	l := &link{nc: nc, timeout: 3 * time.Second, onVersions: ignoreVersions, clientID: new(ProbeID)}
	if err := l.requestVersions(ctx, []int16{3, 0}); err != nil { // version 3 is the oldest with tagged fields
		return Responder{}, err
	}
	return responderOf(l.versions), nc.SetDeadline(time.Time{})
}

func responderOf(resp *kmsg.ApiVersionsResponse) (r Responder) {
	resp.UnknownTags.Each(func(tag uint32, value []byte) {
		switch tag {
		case instanceTag:
			r.Instance = string(value)
		case leaderTag:
			r.HasLeader, r.LacksLeader = string(value) == "true", string(value) == "false"
		case nodeTag:
			node, err := strconv.ParseInt(string(value), 10, 32)
			r.Node, r.HasNode = int32(node), err == nil
		}
	})
	return r
}

// InstanceAt is like Instance, for an address. It logs in only if it has to fall back to an older ApiVersions.
func (a Account) InstanceAt(ctx context.Context, addr string) (string, error) {
	nc, err := a.Dial(ctx, addr)
	if err != nil {
		return "", err
	}
	instance, err := Instance(ctx, nc)
	nc.Close()
	if !exchange.WasClosed(err) {
		return instance, err
	}
	conn, err := Connect(ctx, addr, a)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return responderOf(conn.Versions).Instance, nil
}
