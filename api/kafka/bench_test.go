package kafka

import (
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

// Replies of a coordinator that does nothing, so that only the listener is measured.
var (
	benchBeat   = kmsg.NewPtrHeartbeatResponse()
	benchCommit = &kmsg.OffsetCommitResponse{Topics: []kmsg.OffsetCommitResponseTopic{{Topic: "t", Partitions: make([]kmsg.OffsetCommitResponseTopicPartition, 10)}}}
	benchFetch  = &kmsg.OffsetFetchResponseGroup{Group: "g"}
)

type instantCoordinator struct{ baseCoordinator }

func (instantCoordinator) Group(req group.Request, reply func(group.Response, error)) {
	switch req.(type) {
	case group.Heartbeat:
		reply(benchBeat, nil)
	case *group.CommitBy:
		reply(benchCommit, nil)
	case group.Fetch:
		reply(benchFetch, nil)
	}
}

func (instantCoordinator) EachGroup(group.Request, func([]group.Response, error)) {}

// BenchmarkRequests sends either 1 or 32 requests at a time. The client allocates no memory, so all measured
// allocations are those of the listener.
func BenchmarkRequests(b *testing.B) {
	ten := make([]int32, 10)
	for name, req := range map[string]kmsg.Request{
		"Heartbeat":      heartbeatOf("g"),
		"OffsetCommit":   commitOf(topicOf("t", [16]byte{}, ten...)),
		"OffsetCommit-m": commitOf(topicOf("t", [16]byte{}, ten...)), // with metadata
		"OffsetFetch":    fetchOf(8, [16]byte{}, "g"),
	} {
		req.SetVersion(min(req.MaxVersion(), 9))
		if c, ok := req.(*kmsg.OffsetCommitRequest); ok && name == "OffsetCommit" {
			for i := range c.Topics[0].Partitions {
				c.Topics[0].Partitions[i].Metadata = ptr("")
			}
		}
		b.Run(name+"/tcp", func(b *testing.B) { benchmark(b, req, 1, dialTCP) })
		b.Run(name+"/tcp32", func(b *testing.B) { benchmark(b, req, 32, dialTCP) })
		b.Run(name+"/pipe", func(b *testing.B) { benchmark(b, req, 1, dialPipe) })
	}
}

func dialTCP(s *testServer) net.Conn { return s.client().nc }

func dialPipe(s *testServer) net.Conn {
	ours, theirs := net.Pipe()
	s.srv.start(newDirectConn(s.srv, theirs, &port{listener: &Listener{}, node: -1}))
	return ours
}

func benchmark(b *testing.B, req kmsg.Request, depth int, dial func(*testServer) net.Conn) {
	s := newTestServer(b, replyOK, func(o *Options) { o.Node = testNode{instantCoordinator{}, o.Node} })
	s.topic("t")
	nc := dial(s)
	defer nc.Close()
	one := frame(1, req)
	var sent []byte
	for range depth {
		sent = append(sent, one...)
	}
	if _, err := nc.Write(one); err != nil {
		b.Fatal(err)
	}
	first := make([]byte, 4096)
	n, err := io.ReadAtLeast(nc, first, 1)
	if err != nil {
		b.Fatal(err)
	}
	answers := make([]byte, n*depth)
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; i += depth {
		if _, err := nc.Write(sent); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(nc, answers); err != nil {
			b.Fatal(err)
		}
	}
}
