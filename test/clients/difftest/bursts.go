//go:build kafka && full

package difftest

import (
	"bytes"
	"flag"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A burst is several requests that are sent with one write on one connection. Kafka processes them one by one: it
// answers each before it reads the next, so a parked request blocks those behind it.

var allBursts = flag.Bool("bursts", false, "send several requests with one write in every sequence, not only in a third")

// bursting reports whether a sequence sends bursts.
func bursting(seed uint64) bool {
	return !*restarts && (*allBursts || rand.New(rand.NewPCG(seed, 13)).IntN(3) == 0)
}

// brokerKinds lists more ops for sequences with bursts: requests for the broker, and requests that close the
// connection.
var brokerKinds = []opKind{
	{"metadata", 8, 4, 13}, {"versions", 8, 0, 6}, {"plainProduce", 6, 3, 11}, {"silentProduce", 5, 3, 11}, {"plainFetch", 5, 4, 12},
	{"plainOffsets", 4, 1, 10}, {"burst", 50, 2, 8}, {"heartbeat", 20, 0, 4}, {"commit", 20, 2, 10}, {"fetch", 20, 1, 10}, {"junk", 2, 0, 0}, {"half", 2, 2, 10}, {"brokerJunk", 2, 9, 12}, {"silentFailure", 2, 3, 11},
}

// lastKinds lists the ops that can only be the last one of a burst. Some of them close the connection. After the
// others, responses would depend on the time at which a marker is written.
var lastKinds = []string{"init", "endTxn", "markers", "half", "silentFailure"}

// burst returns how many of the next ops are sent together. Several ops are sent together only after an op of the kind
// "burst". The field version of that op contains the maximum number of ops to send together.
func burst(before *op, ops []op) int {
	if before == nil || before.kind != "burst" {
		return 1
	}
	for n, o := range ops[:min(int(before.version), len(ops))] {
		switch {
		case o.sendsNothing() || o.kind == "wait" || o.kind == "disconnect":
			return max(n, 1)
		case slices.Contains(lastKinds, o.kind):
			return n + 1
		}
	}
	return min(int(before.version), len(ops))
}

// outgoing is a request that is ready to be sent.
type outgoing struct {
	op int
	// answered is the request whose response is read: req itself, or a second request if req gets no response.
	req, answered kmsg.Request
	frame         []byte
	half          bool // the request is truncated, and nothing follows
}

// sendAll sends requests with one write, and delivers their responses to a channel. It returns as soon as the requests
// are written, or after a timeout if the target does not read them.
func (t *target) sendAll(all []outgoing, to chan<- answer) error {
	c, err := t.conn()
	if err != nil {
		return err
	}
	var b []byte
	half := false
	for _, s := range all {
		b, half = append(b, s.frame...), s.half
	}
	written := make(chan struct{})
	go func() {
		_, err := c.nc.Write(b)
		close(written)
		if half && err == nil {
			// This fails if the target has already closed the connection. Its responses can still be read.
			_ = c.nc.(*net.TCPConn).CloseWrite()
		}
		if err != nil {
			err = errClosed
		}
		for i, s := range all {
			a := answer{op: s.op, req: s.req, c: c, more: i < len(all)-1}
			if err == nil {
				a.resp, err = receive(c.nc, s.answered, int32(s.op))
			}
			a.err = err
			to <- a
		}
	}()
	select {
	case <-written:
	case <-time.After(missing):
	}
	return nil
}

func (d *draw) metadata() kmsg.Request {
	r := kmsg.NewPtrMetadataRequest()
	for range 1 + d.IntN(2) {
		name := pick(d, "dt-a", "dt-b", d.s.prefix+"nothing")
		r.Topics = append(r.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	r.AllowAutoTopicCreation = false
	return r
}

// versions builds an ApiVersions request, which real clients send first. Its version may be unsupported.
func (d *draw) versions() kmsg.Request {
	r := kmsg.NewPtrApiVersionsRequest()
	r.ClientSoftwareName, r.ClientSoftwareVersion = "difftest", "1"
	if d.misbehaves(10) {
		r.ClientSoftwareName = "not allowed here"
	}
	return r
}

func (d *draw) plainProduce() kmsg.Request {
	r := kmsg.NewPtrProduceRequest()
	r.Acks, r.TimeoutMillis = pick[int16](d, 1, -1), 1000
	t := kmsg.NewProduceRequestTopic()
	t.Topic = pick(d, "dt-a", "dt-b")
	p := kmsg.NewProduceRequestTopicPartition()
	// The batch has no producer id. It has the current time, because the broker would delete old records.
	p.Records = batch{producer: producer{-1, -1}, first: -1, at: time.Now(), values: []string{"v"}}.encode()
	if d.misbehaves(6) {
		p.Partition = 77
	}
	t.Partitions = append(t.Partitions, p)
	r.Topics = append(r.Topics, t)
	return r
}

// silentProduce builds a Produce to which the broker sends no response.
func (d *draw) silentProduce() kmsg.Request {
	r := d.plainProduce().(*kmsg.ProduceRequest)
	r.Acks, r.Topics[0].Partitions[0].Partition = 0, 0
	return r
}

// silentFailure builds a Produce that fails, and to which the broker sends no response. Instead the broker closes the
// connection. By the time kcoord notices this, it may have processed the next requests.
func (d *draw) silentFailure() kmsg.Request {
	r := d.silentProduce().(*kmsg.ProduceRequest)
	r.Topics[0].Partitions[0].Partition = 77
	return r
}

func (d *draw) plainFetch() kmsg.Request {
	r := kmsg.NewPtrFetchRequest()
	r.MaxWaitMillis, r.MinBytes, r.MaxBytes = pick[int32](d, 0, 10, 30), 1, 1<<20
	t := kmsg.NewFetchRequestTopic()
	t.Topic = pick(d, "dt-a", "dt-b")
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = pick[int64](d, 0, 1<<40), 1<<10
	t.Partitions = append(t.Partitions, p)
	r.Topics = append(r.Topics, t)
	return r
}

func (d *draw) plainOffsets() kmsg.Request {
	r := kmsg.NewPtrListOffsetsRequest()
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = "dt-a"
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp, p.Partition = -2, int32(d.IntN(5))
	t.Partitions = append(t.Partitions, p)
	r.Topics = append(r.Topics, t)
	return r
}

// brokerRequests returns the functions that build the requests of brokerKinds, by the kind's name.
func brokerRequests() map[string]func(*draw) kmsg.Request {
	return map[string]func(*draw) kmsg.Request{
		"metadata": (*draw).metadata, "versions": (*draw).versions, "plainProduce": (*draw).plainProduce, "silentProduce": (*draw).silentProduce,
		"plainFetch": (*draw).plainFetch, "plainOffsets": (*draw).plainOffsets, "junk": (*draw).versions, "half": (*draw).commit,
		"silentFailure": (*draw).silentFailure, "brokerJunk": (*draw).metadata,
	}
}

// shared reports whether a topic is one of those that all sequences write to.
func shared(topic string) bool { return topic == "dt-a" || topic == "dt-b" }

// withoutNoise removes the parts of a response that cannot be compared: APIs that kcoord does not serve, and the
// offsets and records of topics that all sequences write to.
func withoutNoise(resp kmsg.Response) kmsg.Response {
	switch r := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		return &kmsg.ApiVersionsResponse{ErrorCode: r.ErrorCode}
	case *kmsg.ProduceResponse:
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				if shared(r.Topics[i].Topic) {
					r.Topics[i].Partitions[j].BaseOffset = 0
				}
			}
		}
	case *kmsg.FetchResponse:
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				if p := &r.Topics[i].Partitions[j]; shared(r.Topics[i].Topic) {
					p.HighWatermark, p.LastStableOffset, p.RecordBatches = 0, 0, nil
				}
			}
		}
	}
	return resp
}

// prepare encodes an op's request.
func (s *sequence) prepare(i int, o op, t *target) outgoing {
	req, client := s.request(o, t)
	out := outgoing{op: i, req: req, answered: req, frame: encode(req, int32(i), client), half: o.kind == "half"}
	if hasNoResponse(req) {
		out.answered = barrier()
		out.frame = append(out.frame, encode(out.answered, int32(i), client)...)
	}
	switch o.kind {
	case "junk": // an unknown API
		out.frame = []byte{0, 0, 0, 12, 0x7f, 0xff, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}
	case "brokerJunk": // garbage at the end of the request, which only the broker decodes
		out.frame = append(out.frame[:len(out.frame)-8:len(out.frame)-8], bytes.Repeat([]byte{0xff}, 8)...)
	case "half":
		out.frame = out.frame[:1+int(o.seed%uint64(len(out.frame)-1))]
	}
	return out
}
