package proxy

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/net/recvbuf"
)

// advertised returns the address that clients get for a broker.
func advertised(id int32) Address {
	return Address{fmt.Sprintf("gateway-%d.example", id), 9000 + int(id)}
}

// openGateway returns a gateway with ports for brokers 1, 2 and 3.
func openGateway(t *testing.T) *Gateway {
	t.Helper()
	listen, advertise := Ports{Nodes: map[int32]Address{}}, Ports{Nodes: map[int32]Address{}}
	for id := range int32(3) {
		listen.Nodes[id+1], advertise.Nodes[id+1] = Address{"127.0.0.1", 0}, advertised(id+1)
	}
	g, err := OpenGateway(listen, advertise, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	return g
}

// fakeConn reads what a broker sends, or collects what a client gets.
type fakeConn struct {
	net.Conn
	io.Reader
	bytes.Buffer
}

func (c *fakeConn) Read(b []byte) (int, error)  { return c.Reader.Read(b) }
func (c *fakeConn) Write(b []byte) (int, error) { return c.Buffer.Write(b) }
func (c *fakeConn) Close() error                { return nil }
func (c *fakeConn) LocalAddr() net.Addr         { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092} }

// arrivals receives the sizes of responses.
type arrivals chan int

func (a arrivals) Arrived(size, _ int32) bool { a <- int(size); return true }
func (a arrivals) BrokerLost(error)           { close(a) }

// relay returns the body of the response that a gateway's client gets if the broker sends body.
func relay(t *testing.T, g *Gateway, version int16, req kmsg.Request, body []byte) []byte {
	t.Helper()
	req.SetVersion(version)
	frame := binary.BigEndian.AppendUint32(nil, uint32(len(body)+4))
	frame = append(binary.BigEndian.AppendUint32(frame, 7), body...)
	b := NewBrokerConn(&fakeConn{Reader: bytes.NewReader(frame)}, g, recvbuf.NewBudget(0), new(atomic.Uint64), nil)
	responses := make(arrivals)
	go b.ReadResponses(responses)
	defer b.Wait()
	client, out := &fakeConn{}, []byte{}
	r := Response{Key: req.Key(), Version: version, CorrelationID: 7, Size: <-responses}
	if err := b.Relay(r, client, &out); err != nil {
		t.Fatalf("%s v%d: %v", kmsg.NameForKey(req.Key()), version, err)
	}
	<-responses
	out = append(client.Bytes(), out...)
	if size := binary.BigEndian.Uint32(out); int(size) != len(out)-4 || binary.BigEndian.Uint32(out[4:]) != 7 {
		t.Fatalf("%s v%d: the response to %x has %d bytes, not %d", kmsg.NameForKey(req.Key()), version, out[4:8], len(out)-4, size)
	}
	return out[8:]
}

// encoded returns the body of a response, with the tags of its header.
func encoded(resp kmsg.Response) []byte {
	var out []byte
	if resp.IsFlexible() {
		out = append(out, 0)
	}
	return resp.AppendTo(out)
}

// dice makes random responses.
type dice struct{ *rand.Rand }

func (d dice) str() string { return strings.Repeat("s", d.IntN(20)) }

func (d dice) strp() *string {
	if d.IntN(2) == 0 {
		return nil
	}
	s := d.str()
	return &s
}

// tags sets tags that kmsg does not know.
func (d dice) tags(t *kmsg.Tags) {
	for i := range d.IntN(3) {
		t.Set(uint32(60+i), []byte(d.str()))
	}
}

// ids returns broker ids. Broker 7 has no port.
func (d dice) ids() []int32 { return []int32{1, 2, 3, 7}[:d.IntN(5)] }

func (d dice) metadata(r, want *kmsg.MetadataResponse) {
	r.ThrottleMillis, r.ClusterID, r.ControllerID = d.Int32(), d.strp(), d.Int32N(9)-1
	for range d.IntN(3) {
		t := kmsg.NewMetadataResponseTopic()
		t.Topic = new(d.str())
		for range d.IntN(4) {
			p := kmsg.NewMetadataResponseTopicPartition()
			p.Leader, p.Replicas = d.Int32N(9), []int32{1, 2}
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	d.tags(&r.UnknownTags)
	*want = *r
	var usable []int32
	for _, id := range d.ids() {
		b := kmsg.NewMetadataResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = id, d.str(), d.Int32(), d.strp()
		d.tags(&b.UnknownTags)
		r.Brokers = append(r.Brokers, b)
		if id != 7 {
			b.Host, b.Port = advertised(id).Host, int32(advertised(id).Port)
			want.Brokers, usable = append(want.Brokers, b), append(usable, id)
		}
	}
	want.ControllerID = controllerAmong(usable, r.ControllerID)
}

// controllerAmong returns the controller that clients see, if they can reach some brokers.
func controllerAmong(usable []int32, id int32) int32 {
	if id < 0 || slices.Contains(usable, id) {
		return id
	}
	return append(usable, -1)[0]
}

func (d dice) describeCluster(r, want *kmsg.DescribeClusterResponse, version int16) {
	r.ThrottleMillis, r.ErrorMessage, r.ClusterID, r.ControllerID = d.Int32(), d.strp(), d.str(), d.Int32N(9)-1
	d.tags(&r.UnknownTags)
	*want = *r
	var usable []int32
	for _, id := range d.ids() {
		b := kmsg.NewDescribeClusterResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack, b.IsFenced = id, d.str(), d.Int32(), d.strp(), d.IntN(2) == 0
		d.tags(&b.UnknownTags)
		r.Brokers = append(r.Brokers, b)
		if id != 7 {
			b.Host, b.Port = advertised(id).Host, int32(advertised(id).Port)
			want.Brokers = append(want.Brokers, b)
			if version < 2 || !b.IsFenced {
				usable = append(usable, id)
			}
		}
	}
	want.ControllerID = controllerAmong(usable, r.ControllerID)
}

// shareFetch makes a response of about size bytes.
func (d dice) shareFetch(r, want *kmsg.ShareFetchResponse, size int, host func() string) {
	r.ErrorMessage, r.AcquisitionLockTimeoutMillis = d.strp(), d.Int32()
	for range d.IntN(4) {
		t := kmsg.NewShareFetchResponseTopic()
		d.tags(&t.UnknownTags)
		for range d.IntN(5) {
			p := kmsg.NewShareFetchResponseTopicPartition()
			p.ErrorMessage, p.AcknowledgeErrorMessage, p.CurrentLeader.LeaderID = d.strp(), d.strp(), d.Int32()
			p.Records = make([]byte, d.IntN(size/8+1))
			p.AcquiredRecords = make([]kmsg.ShareFetchResponseTopicPartitionAcquiredRecord, d.IntN(3))
			d.tags(&p.UnknownTags)
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	d.tags(&r.UnknownTags)
	*want = *r
	for _, id := range d.ids() {
		b := kmsg.ShareFetchResponseNodeEndpoint{NodeID: id, Host: host(), Port: d.Int32(), Rack: d.strp()}
		r.NodeEndpoints = append(r.NodeEndpoints, b)
		if id != 7 {
			b.Host, b.Port = advertised(id).Host, int32(advertised(id).Port)
			want.NodeEndpoints = append(want.NodeEndpoints, b)
		}
	}
}

func asAcknowledgement(f *kmsg.ShareFetchResponse) *kmsg.ShareAcknowledgeResponse {
	r := &kmsg.ShareAcknowledgeResponse{ErrorMessage: f.ErrorMessage, AcquisitionLockTimeoutMillis: f.AcquisitionLockTimeoutMillis, UnknownTags: f.UnknownTags}
	for _, from := range f.Topics {
		t := kmsg.ShareAcknowledgeResponseTopic{UnknownTags: from.UnknownTags}
		for _, p := range from.Partitions {
			t.Partitions = append(t.Partitions, kmsg.ShareAcknowledgeResponseTopicPartition{ErrorMessage: p.ErrorMessage, UnknownTags: p.UnknownTags})
		}
		r.Topics = append(r.Topics, t)
	}
	for _, b := range f.NodeEndpoints {
		r.NodeEndpoints = append(r.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint(b))
	}
	return r
}

// fetch makes a response of about size bytes.
func (d dice) fetch(r, want *kmsg.FetchResponse, size int, host func() string) {
	r.ThrottleMillis, r.SessionID = d.Int32(), d.Int32()
	for range d.IntN(4) {
		t := kmsg.NewFetchResponseTopic()
		d.tags(&t.UnknownTags)
		for range d.IntN(5) {
			p := kmsg.NewFetchResponseTopicPartition()
			p.Partition, p.HighWatermark = d.Int32(), d.Int64()
			for range d.IntN(3) {
				a := kmsg.NewFetchResponseTopicPartitionAbortedTransaction()
				p.AbortedTransactions = append(p.AbortedTransactions, a)
			}
			if d.IntN(3) == 0 {
				p.CurrentLeader.LeaderID = 1
			}
			if d.IntN(4) > 0 {
				p.RecordBatches = make([]byte, d.IntN(size/8+1))
			}
			d.tags(&p.UnknownTags)
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	d.tags(&r.UnknownTags)
	*want = *r
	if d.IntN(2) == 0 {
		return
	}
	for _, id := range d.ids() {
		b := kmsg.NewFetchResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = id, host(), d.Int32(), d.strp()
		d.tags(&b.UnknownTags)
		r.Brokers = append(r.Brokers, b)
		if id != 7 {
			b.Host, b.Port = advertised(id).Host, int32(advertised(id).Port)
			want.Brokers = append(want.Brokers, b)
		}
	}
}

func (d dice) produce(r, want *kmsg.ProduceResponse, size int, host func() string) {
	r.ThrottleMillis = d.Int32()
	for range d.IntN(4) {
		t := kmsg.NewProduceResponseTopic()
		d.tags(&t.UnknownTags)
		for range d.IntN(size/200 + 1) {
			p := kmsg.NewProduceResponseTopicPartition()
			p.Partition, p.ErrorMessage = d.Int32(), d.strp()
			for range d.IntN(3) {
				e := kmsg.NewProduceResponseTopicPartitionErrorRecord()
				e.ErrorMessage = d.strp()
				p.ErrorRecords = append(p.ErrorRecords, e)
			}
			if d.IntN(3) == 0 {
				p.CurrentLeader.LeaderID = 1
			}
			d.tags(&p.UnknownTags)
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	d.tags(&r.UnknownTags)
	*want = *r
	if d.IntN(2) == 0 {
		return
	}
	for _, id := range d.ids() {
		b := kmsg.NewProduceResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = id, host(), d.Int32(), d.strp()
		d.tags(&b.UnknownTags)
		r.Brokers = append(r.Brokers, b)
		if id != 7 {
			b.Host, b.Port = advertised(id).Host, int32(advertised(id).Port)
			want.Brokers = append(want.Brokers, b)
		}
	}
}

// seeds returns a tenth of n in short mode, in which CI runs these tests with the slow race detector.
func seeds(n uint64) uint64 {
	if testing.Short() {
		return n / 10
	}
	return n
}

// TestBrokerLists checks that clients get the same bytes as from a broker that has the gateway's addresses.
func TestBrokerLists(t *testing.T) {
	g := openGateway(t)
	for seed := range seeds(400) {
		d := dice{rand.New(rand.NewPCG(seed, 1))}
		var req kmsg.Request = kmsg.NewPtrMetadataRequest()
		var came, want kmsg.Response
		var v int16
		if seed%4 == 0 {
			req, v = kmsg.NewPtrDescribeClusterRequest(), int16(d.IntN(3))
			a, b := kmsg.NewPtrDescribeClusterResponse(), kmsg.NewPtrDescribeClusterResponse()
			d.describeCluster(a, b, v)
			came, want = a, b
		} else {
			v = int16(d.IntN(14))
			a, b := kmsg.NewPtrMetadataResponse(), kmsg.NewPtrMetadataResponse()
			d.metadata(a, b)
			came, want = a, b
		}
		came.SetVersion(v)
		want.SetVersion(v)
		if got := relay(t, g, v, req, encoded(came)); !bytes.Equal(got, encoded(want)) {
			t.Fatalf("seed %d: %s v%d:\ncame %+v\nwant %+v", seed, kmsg.NameForKey(req.Key()), v, came, want)
		}
	}
}

// TestNodeEndpoints checks the same as TestBrokerLists for addresses at the end of a response. A response longer than
// maxRewritten keeps its length: it contains the gateway's addresses and padding, or no addresses.
func TestNodeEndpoints(t *testing.T) {
	g := openGateway(t)
	fits := map[bool]int{}
	for seed := range seeds(600) {
		d := dice{rand.New(rand.NewPCG(seed, 2))}
		size := []int{100, 10_000, 100_000, 500_000, 3 << 20}[d.IntN(5)]
		host := d.str
		if seed%2 == 0 {
			long := 16 + d.IntN(200) // some hosts are shorter than gateway-1.example, and some longer
			host = func() string { return strings.Repeat("h", long) }
		}
		var req kmsg.Request
		var came, want, got kmsg.Response
		var v int16
		switch seed % 5 {
		case 0:
			v = int16(1 + d.IntN(2))
			a, b := kmsg.NewPtrShareFetchResponse(), kmsg.NewPtrShareFetchResponse()
			d.shareFetch(a, b, size, host)
			req, came, want = kmsg.NewPtrShareFetchRequest(), a, b
		case 1:
			v = int16(1 + d.IntN(2))
			a, b := kmsg.NewPtrShareFetchResponse(), kmsg.NewPtrShareFetchResponse()
			d.shareFetch(a, b, 0, host)
			req, came, want = kmsg.NewPtrShareAcknowledgeRequest(), asAcknowledgement(a), asAcknowledgement(b)
		case 2:
			v = int16(9 + d.IntN(5))
			a, b := kmsg.NewPtrProduceResponse(), kmsg.NewPtrProduceResponse()
			d.produce(a, b, size, host)
			req, came, want = kmsg.NewPtrProduceRequest(), a, b
		default:
			v = int16(15 + d.IntN(4))
			a, b := kmsg.NewPtrFetchResponse(), kmsg.NewPtrFetchResponse()
			d.fetch(a, b, size, host)
			req, came, want = kmsg.NewPtrFetchRequest(), a, b
		}
		came.SetVersion(v)
		want.SetVersion(v)
		body := encoded(came)
		out := relay(t, g, v, req, body)
		switch {
		case !hasAddresses(req.Key(), v) || !hasBrokers(came):
			if !bytes.Equal(out, body) {
				t.Fatalf("seed %d: %s v%d of %d bytes is not what came", seed, kmsg.NameForKey(req.Key()), v, len(body))
			}
			continue
		case len(body) <= maxRewritten:
			if !bytes.Equal(out, encoded(want)) {
				t.Fatalf("seed %d: %s v%d of %d bytes:\ncame %+v\nwant %+v", seed, kmsg.NameForKey(req.Key()), v, len(body), came, want)
			}
			continue
		}
		if len(out) != len(body) {
			t.Fatalf("seed %d: %d bytes became %d", seed, len(body), len(out))
		}
		got = req.ResponseKind()
		if err := got.ReadFrom(out[1:]); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		fit := hasBrokers(got)
		fits[fit]++
		unpad(got)
		if !fit {
			dropBrokers(want)
		}
		if !bytes.Equal(encoded(got), encoded(want)) {
			t.Fatalf("seed %d: %s v%d of %d bytes:\ngot  %+v", seed, kmsg.NameForKey(req.Key()), v, len(body), got)
		}
	}
	if !testing.Short() && fits[true] < 10 || !testing.Short() && fits[false] < 10 {
		t.Errorf("endpoints of long answers fitted: %v", fits)
	}
}

func hasBrokers(r kmsg.Response) bool {
	switch r := r.(type) {
	case *kmsg.FetchResponse:
		return len(r.Brokers) > 0
	case *kmsg.ProduceResponse:
		return len(r.Brokers) > 0
	case *kmsg.ShareFetchResponse:
		return len(r.NodeEndpoints) > 0
	case *kmsg.ShareAcknowledgeResponse:
		return len(r.NodeEndpoints) > 0
	}
	return false
}

func dropBrokers(r kmsg.Response) {
	switch r := r.(type) {
	case *kmsg.FetchResponse:
		r.Brokers = nil
	case *kmsg.ProduceResponse:
		r.Brokers = nil
	case *kmsg.ShareFetchResponse:
		r.NodeEndpoints = nil
	}
}

// unpad removes the padding from a response.
func unpad(r kmsg.Response) {
	tags := &kmsg.Tags{}
	var had *kmsg.Tags
	switch r := r.(type) {
	case *kmsg.FetchResponse:
		had = &r.UnknownTags
	case *kmsg.ProduceResponse:
		had = &r.UnknownTags
	case *kmsg.ShareFetchResponse:
		had = &r.UnknownTags
	}
	had.Each(func(tag uint32, value []byte) {
		if tag < 100 {
			tags.Set(tag, value)
		}
	})
	*had = *tags
}

// TestPadding fills gaps of every size up to 16 KB. It also fills some larger gaps, as they occur in clusters with
// thousands of brokers.
func TestPadding(t *testing.T) {
	for n := range 1<<21 + 5 {
		if n > 1<<14+10 && n < 1<<21-5 && n%99_991 != 0 {
			continue
		}
		out := padTags([]tagged{{60, []byte("x")}}, n)
		if out == nil {
			if n >= 2 {
				t.Fatalf("no field of %d bytes", n)
			}
			continue
		}
		resp := kmsg.NewPtrFetchResponse()
		resp.Version = 16
		empty := resp.AppendTo(nil)
		if err := resp.ReadFrom(append(empty[:len(empty)-1:len(empty)-1], out...)); err != nil {
			t.Fatalf("%d bytes: %v", n, err)
		}
		if want := len(appendTags(nil, []tagged{{60, []byte("x")}})) + n; len(out) != want || resp.UnknownTags.Len() != 2 {
			t.Fatalf("%d bytes: %d, not %d", n, len(out), want)
		}
	}
}

// TestTagsOfManyBrokers replaces addresses with longer and shorter ones. The tags must keep their length in clusters of
// any size.
func TestTagsOfManyBrokers(t *testing.T) {
	of := func(brokers int, host string) []tagged {
		resp := kmsg.NewPtrFetchResponse()
		resp.Version = 16
		for i := range brokers {
			resp.Brokers = append(resp.Brokers, kmsg.FetchResponseBroker{NodeID: int32(i), Host: host, Port: 9092})
		}
		body := resp.AppendTo(nil)
		value := body[len(body)-brokers*(4+1+len(host)+4+1+1):] // for each broker: id, host, port, no rack, no tags
		return []tagged{{nodeEndpoints, append(binary.AppendUvarint(nil, uint64(brokers+1)), value...)}}
	}
	const broker, short, long = "kafka-1000.kafka.svc.cluster.local", "10.0.0.1", "kafka-broker-1000.gateway.some-company.example.com"
	for _, brokers := range []int{1, 10, 100, 300, 1000, 30_000} {
		size := len(appendTags(nil, of(brokers, broker)))
		for _, host := range []string{short, long} {
			if got := fitTags(of(brokers, host), size); len(got) != size {
				t.Errorf("%d brokers, %s: %d bytes of %d", brokers, host, len(got), size)
			}
		}
	}
}

// trickle reads a few bytes at a time.
type trickle struct {
	r io.Reader
	n int
}

func (t trickle) Read(b []byte) (int, error) { return t.r.Read(b[:min(len(b), t.n)]) }

// FuzzSkipToTail checks that any bytes are written without changes, and that nothing is read after the end of the
// response.
func FuzzSkipToTail(f *testing.F) {
	d := dice{rand.New(rand.NewPCG(1, 4))}
	for range 8 {
		a, b := kmsg.NewPtrFetchResponse(), kmsg.NewPtrFetchResponse()
		d.fetch(a, b, 2000, d.str)
		a.Version = 16
		f.Add(encoded(a), int16(1), int16(16), uint8(9))
		p, q := kmsg.NewPtrProduceResponse(), kmsg.NewPtrProduceResponse()
		d.produce(p, q, 2000, d.str)
		p.Version = 11
		f.Add(encoded(p), int16(0), int16(11), uint8(200))
	}
	f.Fuzz(func(t *testing.T, body []byte, key, version int16, chunk uint8) {
		var out bytes.Buffer
		in := &wire.Reader{Src: trickle{bytes.NewReader(slices.Concat(body, []byte("next"))), int(chunk) + 1}, Activity: new(atomic.Uint64)}
		w := &wire.Walker{In: in, Out: &out, Left: len(body), ChunkSize: 100}
		skipToTail(key&1, version, w)
		if w.Err != nil {
			return
		}
		w.Flush(w.Pos)
		if w.Err != nil || !bytes.Equal(out.Bytes(), body[:out.Len()]) || out.Len()+w.Left != len(body) {
			t.Fatalf("%d bytes of %d written, %d left: %v", out.Len(), len(body), w.Left, w.Err)
		}
	})
}

// BenchmarkSkipToTail uses a Fetch of many small partitions, which is the slowest kind.
func BenchmarkSkipToTail(b *testing.B) {
	resp := kmsg.NewPtrFetchResponse()
	resp.Version = 16
	rt := kmsg.NewFetchResponseTopic()
	for range 1000 {
		p := kmsg.NewFetchResponseTopicPartition()
		p.RecordBatches = make([]byte, 1000)
		rt.Partitions = append(rt.Partitions, p)
	}
	resp.Topics = append(resp.Topics, rt)
	body := encoded(resp)
	b.SetBytes(int64(len(body)))
	b.ReportAllocs()
	in := &wire.Reader{Activity: new(atomic.Uint64)}
	for b.Loop() {
		in.Src = bytes.NewReader(body)
		w := &wire.Walker{In: in, Out: io.Discard, Left: len(body), ChunkSize: chunkSize}
		skipToTail(keyFetch, 16, w)
		w.Flush(w.Pos)
		in.Discard(w.Left)
		if w.Err != nil {
			b.Fatal(w.Err)
		}
	}
}
