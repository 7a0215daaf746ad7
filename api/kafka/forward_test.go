package kafka

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

// rawBroker is a broker that receives and sends plain bytes.
type rawBroker struct {
	came chan []byte // received frames, without their lengths
	nc   chan net.Conn
}

// forwardTo makes the server forward requests to a rawBroker.
func (s *testServer) forwardTo() *rawBroker {
	s.t.Helper()
	b := &rawBroker{came: make(chan []byte, 1000), nc: make(chan net.Conn, 10)}
	l := clustertest.Listen(s.t, func(nc net.Conn) {
		defer nc.Close()
		b.nc <- nc
		for f, err := readFrame(nc); err == nil; f, err = readFrame(nc) {
			b.came <- f
		}
	})
	dial := func() (net.Conn, error) { return net.Dial("tcp", l.Addr().String()) }
	s.dialBroker.Store(&dial)
	return b
}

func answerTo(request []byte, body []byte) []byte {
	out := binary.BigEndian.AppendUint32(nil, uint32(len(body)+4))
	return append(append(out, request[4:8]...), body...)
}

// TestForwardUnchanged forwards requests of all APIs and versions, in several sizes. Requests and responses must not
// change.
func TestForwardUnchanged(t *testing.T) {
	s := newTestServer(t, replyOK)
	b := s.forwardTo()
	c := s.client()
	random := rand.NewChaCha8([32]byte{1})
	sizes := []int{0, 1, 100, 5000, flushAt/4 - 1, flushAt / 4, flushAt + 1, 200_000, 3 << 20}
	n := 0
	for _, a := range served() {
		if a.Handle != nil || a.IsOpaque {
			continue
		}
		for v := max(a.Min, a.Current); v <= a.Max; v++ {
			body := make([]byte, sizes[n%len(sizes)])
			random.Read(body)
			if a.Key == kmsg.Produce { // with acks, and without a transactional id
				body = append([]byte{0, 1, 0, 1}, body...)
				if v >= 3 && v < 9 {
					body = append([]byte{0xff, 0xff, 0, 1}, body...)
				} else if v >= 9 {
					body = append([]byte{0, 0, 0, 1}, body...)
				}
			}
			sent := headed(a.Key.Int16(), v, body...)
			back := make([]byte, sizes[(n+4)%len(sizes)])
			random.Read(back)
			go c.nc.Write(sent)
			got := <-b.came
			if !bytes.Equal(got, sent[4:]) {
				t.Fatalf("%s v%d of %d bytes is not what was sent", a.Key.Name(), v, len(sent))
			}
			if n == 0 {
				defer func(nc net.Conn) { nc.Close() }(b.conn(t))
			}
			b.write(t, answerTo(got, back))
			_, body, err := c.raw()
			if err != nil || !bytes.Equal(body, back) {
				t.Fatalf("the answer to %s v%d of %d bytes is not what the broker wrote (%v)", a.Key.Name(), v, len(back), err)
			}
			n++
		}
	}
	if n < 80 {
		t.Fatalf("%d requests only", n)
	}
}

// conn returns the connection from kcoord.
func (b *rawBroker) conn(t *testing.T) net.Conn {
	t.Helper()
	select {
	case nc := <-b.nc:
		b.nc <- nc
		return nc
	case <-time.After(patience):
		t.Fatal("nothing was forwarded")
		return nil
	}
}

// exchange sends a request from a client through kcoord to the broker, and answers it. It returns the broker's
// connection.
func (b *rawBroker) exchange(t *testing.T, c *client) net.Conn {
	t.Helper()
	c.nc.Write(headed(3, 9, 0))
	nc := b.conn(t)
	nc.Write(answerTo(<-b.came, []byte("answer")))
	if _, body, err := c.raw(); err != nil || string(body) != "answer" {
		t.Fatal(string(body), err)
	}
	return nc
}

func (b *rawBroker) write(t *testing.T, p []byte) {
	nc := b.conn(t)
	go nc.Write(p)
}

// TestProduceWithoutAcks sends a Produce that has no response. The next response belongs to the next request.
func TestProduceWithoutAcks(t *testing.T) {
	s := newTestServer(t, replyOK)
	b := s.forwardTo()
	c := s.client()
	for _, sent := range [][]byte{
		headed(0, 3, 0xff, 0xff, 0, 0, 9),
		headed(0, 9, append([]byte{0, 0, 0, 0}, make([]byte, 1000)...)...),
	} {
		if _, err := c.nc.Write(sent); err != nil {
			t.Fatal(err)
		}
		if got := <-b.came; !bytes.Equal(got, sent[4:]) {
			t.Fatal("not what was sent")
		}
		do[*kmsg.HeartbeatResponse](c, 4, heartbeatOf("g"))
	}
	c.nc.Write(headed(0, 9, 0, 0xff, 0xff, 0xff, 0x0f)) // a transactional id that is too long
	c.closed()
}

func TestBrokerUnreachable(t *testing.T) {
	s := newTestServer(t, replyOK)
	s.topic("t")
	down := func() (net.Conn, error) { return nil, errors.New("refused") }
	s.dialBroker.Store(&down)
	c, other := s.client(), s.client()
	do[*kmsg.ApiVersionsResponse](c, 4, apiVersionsRequest())
	c.send(9, kmsg.NewPtrMetadataRequest())
	c.closed()
	s.log.await(t, "the broker cannot be reached")
	for range 3 {
		do[*kmsg.HeartbeatResponse](other, 4, heartbeatOf("g"))
		if got := do[*kmsg.OffsetCommitResponse](other, 9, commitOf(topicOf("t", [16]byte{}, 0))); showCommit(got) != "t 0:0; " {
			t.Error(showCommit(got))
		}
	}
}

// TestBrokerCloses checks that kcoord closes the client's connection after the broker has closed its own.
func TestBrokerCloses(t *testing.T) {
	for name, with := range map[string]func(net.Conn, []byte){
		"without an answer":     func(nc net.Conn, _ []byte) { nc.Close() },
		"in an answer's head":   func(nc net.Conn, req []byte) { nc.Write(answerTo(req, nil)[:6]); nc.Close() },
		"in an answer's body":   func(nc net.Conn, req []byte) { nc.Write(answerTo(req, make([]byte, 100))[:50]); nc.Close() },
		"in a long answer":      func(nc net.Conn, req []byte) { nc.Write(answerTo(req, make([]byte, 1<<20))[:9999]); nc.Close() },
		"answer to another":     func(nc net.Conn, req []byte) { nc.Write(answerTo([]byte("....NONE"), nil)) },
		"answer of no length":   func(nc net.Conn, req []byte) { nc.Write(make([]byte, 8)) },
		"answer that was twice": func(nc net.Conn, req []byte) { nc.Write(append(answerTo(req, nil), answerTo(req, nil)...)) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t, replyOK)
			b := s.forwardTo()
			c := s.client()
			c.nc.Write(headed(3, 9, 0))
			req := <-b.came
			with(b.conn(t), req)
			for {
				if _, err := c.nc.Read(make([]byte, 1000)); err != nil {
					break
				}
			}
			do[*kmsg.HeartbeatResponse](s.client(), 4, heartbeatOf("g"))
		})
	}
}

// TestBrokerClosesIdleConnection checks that kcoord closes the client's connection after the broker has closed an idle
// one. Brokers do this regularly, so the log must not contain a warning.
func TestBrokerClosesIdleConnection(t *testing.T) {
	s := newTestServer(t, replyOK)
	b := s.forwardTo()
	c := s.client()
	b.exchange(t, c).Close()
	c.closed()
	if log := s.log.await(t, "has closed the connection while it was idle"); strings.Contains(log, `"level":"warn"`) {
		t.Errorf("the log is\n%s", log)
	}
}

// TestBackpressure has a client that reads nothing. The broker must stop sending to this client, but not to others.
func TestBackpressure(t *testing.T) {
	s := newTestServer(t, replyOK)
	b := s.forwardTo()
	c := s.client()
	c.nc.Write(headed(1, 12, 0))
	req := <-b.came
	nc := b.conn(t)
	const size = 64 << 20
	written := make(chan int, 1)
	go func() {
		n, _ := nc.Write(answerTo(req, make([]byte, size)))
		written <- n
	}()
	for range 100 {
		do[*kmsg.HeartbeatResponse](s.client(), 4, heartbeatOf("g"))
	}
	select {
	case n := <-written:
		t.Fatalf("%d bytes went to a client that does not read", n)
	default:
	}
	if _, body, err := c.raw(); err != nil || len(body) != size {
		t.Fatal(len(body), err)
	}
	<-written
}

// TestFranzGo uses a real client for topics, records and metadata.
func TestFranzGo(t *testing.T) {
	s := newTestServer(t, replyOK)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.addr), kgo.AllowAutoTopicCreation(), kgo.ConsumeTopics("made"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	const n = 1000
	for i := range n {
		cl.Produce(ctx, &kgo.Record{Topic: "made", Value: bytes.Repeat(fmt.Append(nil, i, " "), 300)}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := cl.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	for got := 0; got < n; {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatal(err)
		}
		got += f.NumRecords()
	}
	md := kmsg.NewPtrMetadataRequest()
	resp := do[*kmsg.MetadataResponse](s.client(), 12, md)
	if at := net.JoinHostPort(resp.Brokers[0].Host, fmt.Sprint(resp.Brokers[0].Port)); len(resp.Brokers) != 1 || at != s.addr {
		t.Errorf("metadata says %s, not %s", at, s.addr)
	}
	dc := do[*kmsg.DescribeClusterResponse](s.client(), 1, kmsg.NewPtrDescribeClusterRequest())
	if at := net.JoinHostPort(dc.Brokers[0].Host, fmt.Sprint(dc.Brokers[0].Port)); len(dc.Brokers) != 1 || at != s.addr {
		t.Errorf("DescribeCluster says %s, not %s", at, s.addr)
	}
}

// TestCommitToDeletedTopic deletes a topic through kcoord. The next commit to it must fail, although the local view of
// topics was updated just before the deletion.
func TestCommitToDeletedTopic(t *testing.T) {
	s := newTestServer(t, replyOK)
	s.topic("t")
	c := s.client()
	commit := commitOf(topicOf("t", [16]byte{}, 0))
	if got := do[*kmsg.OffsetCommitResponse](c, 9, commit); showCommit(got) != "t 0:0; " {
		t.Fatal(showCommit(got))
	}
	del := kmsg.NewPtrDeleteTopicsRequest()
	del.TopicNames = []string{"t"}
	del.Topics = append(del.Topics, kmsg.DeleteTopicsRequestTopic{Topic: ptr("t")})
	if got := do[*kmsg.DeleteTopicsResponse](c, 5, del); got.Topics[0].ErrorCode != 0 {
		t.Fatal(got.Topics[0].ErrorCode)
	}
	if got := do[*kmsg.OffsetCommitResponse](c, 9, commit); showCommit(got) != "t 0:3; " {
		t.Fatal(showCommit(got))
	}
}
