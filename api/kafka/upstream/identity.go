package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/internal/exchange"
	"github.com/kcoord/kcoord/internal/cluster"
)

// ErrOtherBroker means that an address does not lead to the expected broker. Addresses get reused: by a broker of
// another cluster, or by another broker of the same one.
var ErrOtherBroker = errors.New("the address leads to another broker")

const (
	// versionWithIdentity is the first version of ApiVersions in which a broker checks its cluster and node id (KIP-1242).
	versionWithIdentity = 5
	// nodeCheckPause is how long kcoord stops checking node ids after a broker has denied the request. Brokers log each denial.
	nodeCheckPause = 10 * time.Minute
)

// Software names a client library (KIP-511).
type Software struct{ Name, Version string }

var ownSoftware = Software{SoftwareName, "1"}

// Request returns an ApiVersions request that tells a broker about the software.
func (s Software) Request(version int16) *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = version, s.Name, s.Version
	return req
}

// Greeting is the result of the first ApiVersions request on a connection.
type Greeting struct {
	Software Software
	Versions *kmsg.ApiVersionsResponse
}

// Request returns an ApiVersions request that the broker supports.
func (g Greeting) Request() *kmsg.ApiVersionsRequest {
	return g.Software.Request(max(0, min(3, g.MaxVersion(kmsg.ApiVersions))))
}

// MaxVersion returns the highest version of an API, or -1 if the broker does not have it.
func (g Greeting) MaxVersion(key kmsg.Key) int16 {
	return cluster.MaxVersion(g.Versions, key)
}

// Ask sends a request on a connection to a broker, and returns the response.
type Ask func(kmsg.Request) (kmsg.Response, error)

// Ask implements access.Broker.
func (a Ask) Ask(req kmsg.Request) (kmsg.Response, error) { return a(req) }

// AskOn returns an Ask for a connection that nothing else reads. The caller must close the connection after an error.
func AskOn(ctx context.Context, nc net.Conn, clientID string) Ask {
	o := exchange.Options{Timeout: handshakeTimeout, MaxResponse: maxResponse, ClientID: &clientID, ExplainHead: explainAlert}
	return func(req kmsg.Request) (kmsg.Response, error) {
		defer context.AfterFunc(ctx, func() { nc.Close() })()
		resp := req.ResponseKind()
		if err := exchange.Do(nc, req, resp, o); err != nil {
			return nil, err
		}
		return resp, nc.SetDeadline(time.Time{})
	}
}

// Greet sends the first request of a client's connection. Brokers answer it before a SASL login.
func Greet(ask Ask, software Software) (Greeting, error) {
	var resp *kmsg.ApiVersionsResponse
	for _, version := range []int16{3, 0} {
		r, err := ask(software.Request(version))
		if err != nil {
			return Greeting{}, err
		}
		if resp = r.(*kmsg.ApiVersionsResponse); resp.ErrorCode != kerr.UnsupportedVersion.Code {
			break
		}
	}
	return Greeting{software, resp}, kerr.ErrorForCode(resp.ErrorCode)
}

// HasAddress reports whether the brokers are reached over the network. If not, Options.Dial connects to a broker inside this
// process, so it can never reach a different broker.
func (b *Broker) HasAddress() bool { return b.o.Addr != "" || b.gateway() }

// CheckIdentity returns an error unless the broker behind a connection belongs to kcoord's cluster and has the given node id. The
// node id -1 means the broker behind a sidecar, or any broker in gateway mode. Call CheckIdentity after the SASL login.
func (b *Broker) CheckIdentity(ask Ask, g Greeting, node int32) error {
	c, _ := b.Cluster()
	if node >= 0 {
		c.NodeID = node
	}
	return b.checkIdentity(ask, g, c)
}

// checkIdentity is like CheckIdentity. Any node id is accepted if want.NodeID is negative.
func (b *Broker) checkIdentity(ask Ask, g Greeting, want Cluster) error {
	if want.ID == "" || !b.HasAddress() {
		return nil
	}
	if want.NodeID >= 0 && g.MaxVersion(kmsg.ApiVersions) >= versionWithIdentity {
		req := g.Software.Request(versionWithIdentity)
		req.ClusterID, req.NodeID = &want.ID, want.NodeID
		resp, err := ask(req)
		if err != nil {
			return err
		}
		if err = kerr.ErrorForCode(resp.(*kmsg.ApiVersionsResponse).ErrorCode); errors.Is(err, kerr.RebootstrapRequired) {
			return otherNodeError(want)
		}
		return err
	}
	resp, err := ask(&kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil {
		return err
	}
	if id := resp.(*kmsg.MetadataResponse).ClusterID; id == nil {
		return errors.New("the broker does not name its cluster")
	} else if *id != want.ID {
		return fmt.Errorf("%w, of cluster %.40q instead of %s: check upstream, advertised.listeners and DNS", ErrOtherBroker, *id, want.ID)
	}
	return b.checkNodeID(ask, g, want)
}

// checkNodeID checks the node id of a broker without KIP-1242. It asks the broker to describe the settings of the expected node
// id, and a broker with another id refuses that. The request needs DESCRIBE_CONFIGS on the cluster. Without this right, the node
// id stays unchecked.
func (b *Broker) checkNodeID(ask Ask, g Greeting, want Cluster) error {
	paused := &b.nodeCheckDenied
	if at := paused.Load(); want.NodeID < 0 || g.MaxVersion(kmsg.DescribeConfigs) < 1 || at != nil && time.Since(*at) < nodeCheckPause {
		return nil
	}
	resp, err := ask(&kmsg.DescribeConfigsRequest{Version: 1, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(want.NodeID)), ConfigNames: []string{"broker.id"}},
	}})
	if err != nil {
		return err
	}
	for _, r := range resp.(*kmsg.DescribeConfigsResponse).Resources {
		switch r.ErrorCode {
		case kerr.InvalidRequest.Code:
			return otherNodeError(want)
		case kerr.ClusterAuthorizationFailed.Code:
			paused.Store(new(time.Now()))
		}
	}
	return nil
}

func otherNodeError(want Cluster) error {
	return fmt.Errorf("%w than node %d of cluster %s: check upstream, node.id, advertised.listeners and DNS", ErrOtherBroker, want.NodeID, want.ID)
}

// expecting makes a link check the broker's cluster id on each new connection. If node is not negative, the link also checks that
// the broker has this node id.
func (b *Broker) expecting(node int32, l *link) *link {
	l.check = func(ask Ask, g Greeting) error {
		c, _ := b.Cluster()
		return b.checkIdentity(ask, g, Cluster{c.ID, node})
	}
	return l
}

// checkIdentity runs link.check on a new connection. After a failure the connection is closed.
func (l *link) checkIdentity(ctx context.Context) error {
	if l.check == nil {
		return nil
	}
	err := l.check(func(req kmsg.Request) (kmsg.Response, error) {
		resp := req.ResponseKind()
		return resp, l.ask(ctx, req, resp)
	}, Greeting{ownSoftware, l.versions})
	if err != nil {
		l.moveOn()
		l.close()
	}
	return err
}
