package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// broker is a fake broker. The tests change its fields.
type broker struct {
	mu      sync.Mutex
	topics  map[string]Topic
	down    bool
	hangs   bool                                                     // reads requests and never responds
	odd     func(*kmsg.MetadataRequest, *kmsg.MetadataResponse) bool // changes a response; false closes the connection
	asked   int                                                      // number of Metadata requests
	longest int                                                      // highest number of topics in a Metadata request
	noIDs   int16                                                    // error of InitProducerId, or 0
	nextID  int64
	conns   []net.Conn
	cluster string
	markers int16 // the highest version of WriteTxnMarkers
	// producers is the answer to DescribeProducers by topic and partition, as "t-0"; nil: the broker does not know the
	// request.
	producers     map[string][]kmsg.DescribeProducersResponseTopicPartitionActiveProducer
	nodes         []int32       // ids of the brokers in its Metadata, whose addresses are "node:ID"; nil: only itself
	throttle      time.Duration // how long a connection is not read after each response; set it before the first one
	delay         time.Duration // how long it takes to respond
	metadataDelay time.Duration // how much longer each Metadata response takes
	listDelay     time.Duration // how much longer a response about all topics takes
	dropsDials    bool          // a dial waits until its context ends
	password      string        // empty: no SASL

	// mark returns the error code for a marker. Without it, WriteTxnMarkers gets an empty response.
	mark func(m kmsg.WriteTxnMarkersRequestMarker, topic string, partition int32) int16
	// acls answers DescribeAcls; a nil response closes the connection. Without it, the broker lacks that API.
	acls func() kmsg.Response
	// names answers the requests about groups and transactional ids. Without it, the broker lacks those APIs.
	names func(kmsg.Request, kmsg.Response)
	// closesAt selects the ApiVersions requests after which the broker closes the connection. It may be nil.
	closesAt func(version int16) bool
}

func newBroker(topics ...Topic) *broker {
	b := &broker{topics: map[string]Topic{}, cluster: "c"}
	for _, t := range topics {
		b.topics[t.Name] = t
	}
	return b
}

// with(f) runs f while it holds the broker's lock.
func (b *broker) with(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *broker) requests() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.asked
}

// open starts a Broker that connects to the fake broker.
func (b *broker) open(t *testing.T, o Options) *Broker {
	o.Dial = b.dial
	up := Open(o)
	t.Cleanup(up.Close)
	return up
}

func (b *broker) dial(ctx context.Context) (net.Conn, error) {
	var isDropped bool
	b.with(func() { isDropped = b.dropsDials })
	if isDropped {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.down {
		return nil, errors.New("refused")
	}
	ours, theirs := net.Pipe()
	b.conns = append(b.conns, theirs)
	go b.serve(theirs)
	return ours, nil
}

// mostNamed returns the highest number of topics in a Metadata request.
func (b *broker) mostNamed() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.longest
}

// hangUp closes all connections.
func (b *broker) hangUp() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, nc := range b.conns {
		nc.Close()
	}
	b.conns = nil
}

func (b *broker) serve(nc net.Conn) {
	var expires time.Time
	clustertest.Serve(nc, func(call clustertest.Call) bool {
		resp := b.authenticate(call.Request, &expires)
		if resp == nil {
			return false
		}
		if b.isHanging() {
			return true
		}
		var delay time.Duration
		b.with(func() {
			delay = b.delay
			if req, is := call.Request.(*kmsg.MetadataRequest); is {
				delay += b.metadataDelay
				if req.Topics == nil {
					delay += b.listDelay
				}
			}
		})
		time.Sleep(delay)
		if r, ok := resp.(kmsg.SetThrottleResponse); ok {
			r.SetThrottle(int32(b.throttle.Milliseconds()))
		}
		isOpen := call.Reply(resp)
		if isOpen && b.throttle > 0 && resp.GetVersion() > 0 {
			time.Sleep(b.throttle)
		}
		return isOpen
	})
}

func (b *broker) isHanging() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hangs
}

func (b *broker) answer(req kmsg.Request) kmsg.Response {
	b.mu.Lock()
	defer b.mu.Unlock()
	resp := req.ResponseKind()
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest:
		if b.closesAt != nil && b.closesAt(req.Version) {
			return nil
		}
		if req.Version > 3 { // like a broker of Kafka 3.x
			resp.SetVersion(0)
			resp.(*kmsg.ApiVersionsResponse).ErrorCode = kerr.UnsupportedVersion.Code
			return resp
		}
		keys := []kmsg.ApiVersionsResponseApiKey{
			{ApiKey: kmsg.Metadata.Int16(), MaxVersion: 12},
			{ApiKey: kmsg.DescribeConfigs.Int16(), MaxVersion: 4},
			{ApiKey: kmsg.WriteTxnMarkers.Int16(), MaxVersion: b.markers},
		}
		if b.producers != nil {
			keys = append(keys, kmsg.ApiVersionsResponseApiKey{ApiKey: kmsg.DescribeProducers.Int16()})
		}
		if b.acls != nil {
			keys = append(keys, kmsg.ApiVersionsResponseApiKey{ApiKey: kmsg.DescribeACLs.Int16(), MaxVersion: 1})
		}
		if b.names != nil {
			for key, version := range map[kmsg.Key]int16{
				kmsg.FindCoordinator: 4, kmsg.DescribeGroups: 5, kmsg.DescribeTransactions: 0, kmsg.OffsetCommit: 8, kmsg.Heartbeat: 4, kmsg.OffsetDelete: 0, kmsg.DeleteGroups: 2,
			} {
				keys = append(keys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: version})
			}
		}
		resp.(*kmsg.ApiVersionsResponse).ApiKeys = keys
	case *kmsg.DescribeACLsRequest:
		return b.acls()
	case *kmsg.DescribeProducersRequest:
		if b.producers == nil {
			return nil
		}
		for _, t := range req.Topics {
			out := kmsg.DescribeProducersResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.DescribeProducersResponseTopicPartition{Partition: p, ActiveProducers: b.producers[fmt.Sprint(t.Topic, "-", p)]})
			}
			resp.(*kmsg.DescribeProducersResponse).Topics = append(resp.(*kmsg.DescribeProducersResponse).Topics, out)
		}
	case *kmsg.WriteTxnMarkersRequest:
		if b.mark != nil {
			b.writeMarkers(req, resp.(*kmsg.WriteTxnMarkersResponse))
		}
	case *kmsg.InitProducerIDRequest:
		resp := resp.(*kmsg.InitProducerIDResponse)
		resp.ProducerID, resp.ErrorCode = b.nextID, b.noIDs
		b.nextID++
	case *kmsg.MetadataRequest:
		b.asked++
		b.longest = max(b.longest, len(req.Topics))
		if b.down {
			return nil
		}
		resp = b.metadata(req)
		if b.odd != nil && !b.odd(req, resp.(*kmsg.MetadataResponse)) {
			return nil
		}
	default:
		if b.names != nil {
			b.names(req, resp)
		}
	}
	return resp
}

func (b *broker) writeMarkers(req *kmsg.WriteTxnMarkersRequest, resp *kmsg.WriteTxnMarkersResponse) {
	for _, m := range req.Markers {
		written := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, t := range m.Topics {
			out := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: p, ErrorCode: b.mark(m, t.Topic, p)})
			}
			written.Topics = append(written.Topics, out)
		}
		resp.Markers = append(resp.Markers, written)
	}
}

func (b *broker) metadata(req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	fake := clustertest.Broker{Topics: map[string]clustertest.Topic{}}
	if b.nodes == nil {
		fake.Nodes = []clustertest.Node{{NodeID: 4, Host: "h", Port: 1}}
	}
	for _, id := range b.nodes {
		fake.Nodes = append(fake.Nodes, clustertest.Node{NodeID: id, Host: "node", Port: id})
	}
	for _, t := range b.topics {
		fake.Topics[t.Name] = clustertest.Topic{ID: t.ID, Partitions: t.Partitions}
	}
	resp := fake.Metadata(req)
	resp.ClusterID = new(b.cluster)
	return resp
}
