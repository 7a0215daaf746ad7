package kafka

import (
	"encoding/binary"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/storage/memlog"
)

// newNodeServer returns a server with a real coordinator.
func newNodeServer(t testing.TB, change ...func(*Options, *coordinator.Options)) *testServer {
	t.Helper()
	b := memlog.New(coordinator.Index)
	var node *coordinator.Node
	closeNode := sync.OnceFunc(func() { node.Close() })
	s := newTestServer(t, replyOK, func(o *Options) {
		ids, markers := o.Upstream.ProducerIDs(true), o.Upstream.Markers()
		no := coordinator.Options{
			Backend: b, Shards: 4, TxnShards: 4, Log: zerolog.Nop(), ProducerIDs: ids, Brokers: markers, Catalog: o.Upstream.Topics().Catalog,
			Txn: txn.Config{MaxTimeout: time.Hour, AbortInterval: time.Second, TransactionVersion: 2, FenceStale: true},
			Group: group.Config{
				MinSessionTimeout: time.Second, MaxSessionTimeout: time.Hour, MaxSize: 10, MetadataMaxChars: 4096,
				Retention: time.Hour, RetentionCheckInterval: time.Hour,
				Consumer: group.ConsumerConfig{Settings: consumerDefaults, MaxSize: 1000, Assignors: []string{"uniform", "range"}, RegexRefreshInterval: time.Hour},
			},
		}
		o.Embedded = true
		for _, c := range change {
			c(o, &no)
		}
		var err error
		if node, err = coordinator.Open(no); err != nil {
			t.Fatal(err)
		}
		o.Node, o.OffsetsPartitions = node, node.Partitions()
		t.Cleanup(func() {
			closeNode()
			ids.Close()
			markers.Close()
			b.Close()
		})
	})
	s.closeNode = closeNode
	return s
}

// begin sends InitProducerId for a transactional id.
func begin(c *client, id string) *kmsg.InitProducerIDResponse {
	c.t.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = &id, 60_000, -1, -1
	resp := do[*kmsg.InitProducerIDResponse](c, 5, req)
	if resp.ErrorCode != 0 {
		c.t.Fatalf("InitProducerId of %s: %d", id, resp.ErrorCode)
	}
	return resp
}

// records returns a record batch that has only the fields that kcoord reads.
func records(p *kmsg.InitProducerIDResponse, transactional bool) []byte {
	b := make([]byte, 70)
	b[16] = 2
	if transactional {
		b[22] = 0x10
	}
	binary.BigEndian.PutUint64(b[43:], uint64(p.ProducerID))
	binary.BigEndian.PutUint16(b[51:], uint16(p.ProducerEpoch))
	return b
}

// broker is a test broker that answers Produce requests and records them.
type broker struct {
	t    *testing.T
	mu   sync.Mutex
	got  []*kmsg.ProduceRequest
	raw  [][]byte
	open []net.Conn
	mute bool          // the broker does not answer
	came chan struct{} // signals requests that are not answered
	left sync.WaitGroup
}

func (s *testServer) fakeBroker(t *testing.T) *broker {
	b := &broker{t: t, came: make(chan struct{}, 9)}
	f := func() (net.Conn, error) {
		here, there := net.Pipe()
		b.mu.Lock()
		defer b.mu.Unlock()
		b.open = append(b.open, there)
		b.left.Go(func() { b.serve(there) })
		return here, nil
	}
	s.dialBroker.Store(&f)
	t.Cleanup(func() {
		s.dialBroker.Store(nil)
		b.hangUp()
	})
	return b
}

// stopAnswering makes the broker receive requests without answering them.
func (b *broker) stopAnswering() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mute = true
}

// count returns the number of requests that the broker has got.
func (b *broker) count() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.got)
}

// hangUp closes all connections.
func (b *broker) hangUp() {
	b.mu.Lock()
	for _, nc := range b.open {
		nc.Close()
	}
	b.mu.Unlock()
	b.left.Wait()
}

func (b *broker) serve(nc net.Conn) {
	err := clustertest.Serve(nc, func(call clustertest.Call) bool {
		req, isProduce := call.Request.(*kmsg.ProduceRequest)
		if !isProduce {
			b.t.Errorf("the broker got API %d", call.Request.Key())
			return false
		}
		b.mu.Lock()
		b.got, b.raw = append(b.got, req), append(b.raw, call.Frame)
		mute := b.mute
		b.mu.Unlock()
		if mute && req.Acks != 0 { // a request with acks=0 may have been sent before stopAnswering
			b.came <- struct{}{}
		}
		if req.Acks == 0 || mute {
			return true
		}
		resp := req.ResponseKind().(*kmsg.ProduceResponse)
		for _, t := range req.Topics {
			rt := kmsg.NewProduceResponseTopic()
			rt.Topic, rt.TopicID = t.Topic, t.TopicID
			for _, p := range t.Partitions {
				rp := kmsg.NewProduceResponseTopicPartition()
				rp.Partition, rp.BaseOffset = p.Partition, 42
				rp.CurrentLeader.LeaderID = 7
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return call.Reply(resp)
	})
	if err != nil {
		b.t.Error(err)
	}
}

func produce(id *string, recs []byte, topics ...kmsg.ProduceRequestTopic) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks, req.TimeoutMillis = id, -1, 1000
	for _, t := range topics {
		for i := range t.Partitions {
			t.Partitions[i].Records = recs
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

func to(name string, id [16]byte, partitions ...int32) kmsg.ProduceRequestTopic {
	t := kmsg.ProduceRequestTopic{Topic: name, TopicID: id}
	for _, p := range partitions {
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p})
	}
	return t
}

func describe(c *client, id string) kmsg.DescribeTransactionsResponseTransactionState {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{id}
	return do[*kmsg.DescribeTransactionsResponse](c, 0, req).TransactionStates[0]
}

func (b *broker) last() (*kmsg.ProduceRequest, []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.got) == 0 {
		return nil, nil
	}
	return b.got[len(b.got)-1], b.raw[len(b.raw)-1]
}
