package scenario

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/clients/conform/scenario/internal/recordset"
)

var (
	oldFetches = []int16{0, 1, 2, 3}                         // the Fetch versions that Kafka 4 removed
	allFetches = []int16{0, 1, 2, 3, 4, 5, 7, 9, 10, 11, 12} // Fetch versions with topic names
)

// partitionData is one partition in a Produce request.
type partitionData struct {
	topic       string
	part        int32
	description string // for the transcript
	set         []byte
}

func produceRequest(acks int16, partitions ...partitionData) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = acks, 5000
	for _, data := range partitions {
		p := kmsg.NewProduceRequestTopicPartition()
		p.Partition, p.Records = data.part, data.set
		if n := len(req.Topics); n > 0 && req.Topics[n-1].Topic == data.topic {
			req.Topics[n-1].Partitions = append(req.Topics[n-1].Partitions, p)
			continue
		}
		t := kmsg.NewProduceRequestTopic()
		t.Topic, t.Partitions = data.topic, append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
	}
	return req
}

// produce sends Produce, and notes the result for each partition.
func (c *Conn) produce(version, acks int16, partitions ...partitionData) {
	var f *Future
	c.r.Quiet(func() { f = c.Send(version, produceRequest(acks, partitions...)) })
	for _, data := range partitions {
		c.r.log(fmt.Sprintf("> %s: Produce v%d acks=%d %s-%d %s", c.name, version, acks, c.r.showText(data.topic),
			data.part, data.description))
	}
	if acks != 0 {
		c.noteProduceResponse(f)
	}
}

func (c *Conn) noteProduceResponse(f *Future) {
	resp, ok := f.response().(*kmsg.ProduceResponse)
	if !ok {
		return // the transcript shows that the connection closed
	}
	var lines []string
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			line := fmt.Sprintf("< %s: %s %s-%d %s", c.name, f.title, c.r.showText(t.Topic), p.Partition, showCode(p.ErrorCode))
			if p.ErrorCode == 0 {
				line += fmt.Sprintf(" at %d", p.BaseOffset)
				if p.LogAppendTime != recordset.NoTime {
					line += " appended"
				}
			}
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	for _, line := range lines {
		c.r.log(line)
	}
}

// fetchRange is one partition in a Fetch request.
type fetchRange struct {
	topic string
	part  int32
	from  int64
	max   int32
}

func fetchRequest(wait time.Duration, minBytes int32, ranges ...fetchRange) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = -1, int32(wait.Milliseconds()), minBytes, 50<<20, -1
	for _, w := range ranges {
		t := kmsg.NewFetchRequestTopic()
		t.Topic = w.topic
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes, p.LogStartOffset, p.CurrentLeaderEpoch = w.part, w.from, w.max, -1, -1
		t.Partitions = append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
	}
	return req
}

// fetched is one partition in a Fetch response.
type fetched struct {
	kmsg.FetchResponseTopicPartition
	recordset.Decoded
}

// fetchDecoded fetches and decodes records. It writes nothing to the transcript.
func (c *Conn) fetchDecoded(version int16, w fetchRange) (g fetched) {
	c.r.Quiet(func() {
		resp := Do[*kmsg.FetchResponse](c, version, fetchRequest(500*time.Millisecond, 1, w))
		g.FetchResponseTopicPartition = resp.Topics[0].Partitions[0]
	})
	var err error
	if g.Decoded, err = recordset.Decode(g.RecordBatches); err != nil {
		c.r.Fail("Fetch v%d from %d: %v", version, w.from, err)
	}
	if magic := int8(version / 2); version < 4 && (g.Magic[2] || magic == 0 && g.Magic[1]) {
		c.r.Fail("Fetch v%d has records of a later format", version)
	}
	for len(g.Records) > 0 && g.Records[0].Offset < w.from {
		g.Records = g.Records[1:]
	}
	for i, one := range g.Records {
		if i > 0 && one.Offset <= g.Records[i-1].Offset {
			c.r.Fail("Fetch v%d from %d: offset %d comes after %d", version, w.from, one.Offset, g.Records[i-1].Offset)
		}
	}
	return g
}

// noteReads notes the records from an offset to the end, for each Fetch version. Versions with equal results share a
// note.
func (r *Run) noteReads(versions []int16, topic string, part int32, from int64) {
	c := r.Conn("reader")
	var order []string
	versionsByResult := map[string][]string{}
	for _, v := range versions {
		result := ""
		for at := from; ; {
			g := c.fetchDecoded(v, fetchRange{topic, part, at, 1 << 20})
			if g.ErrorCode != 0 {
				result += "\n  " + showCode(g.ErrorCode)
				break
			}
			if len(g.Records) == 0 {
				break
			}
			for _, one := range g.Records {
				result += "\n  " + one.String()
			}
			at = g.Records[len(g.Records)-1].Offset + 1
			if at >= g.HighWatermark {
				break
			}
		}
		if versionsByResult[result] == nil {
			order = append(order, result)
		}
		versionsByResult[result] = append(versionsByResult[result], fmt.Sprintf("v%d", v))
	}
	for _, result := range order {
		r.log(fmt.Sprintf("# %s-%d from %d by Fetch %s:%s", r.showText(topic), part, from,
			strings.Join(versionsByResult[result], " "), result))
	}
}

// noteRecordsWithoutTimes is like noteReads, for records with the current time.
func (r *Run) noteRecordsWithoutTimes(versions []int16, topic string, part int32, from int64) {
	c := r.Conn("reader")
	for _, v := range versions {
		g := c.fetchDecoded(v, fetchRange{topic, part, from, 1 << 20})
		result := ""
		for _, one := range g.Records {
			one.Time = recordset.NoTime
			result += "; " + one.String()
		}
		r.Note("Fetch v%d from %d: %s%s", v, from, showCode(g.ErrorCode), result)
	}
}

// noteOversizedFetch notes the result of a Fetch whose first record may exceed its size limit.
func (c *Conn) noteOversizedFetch(w fetchRange, versions ...int16) {
	for _, v := range versions {
		g := c.fetchDecoded(v, w)
		what := "nothing"
		if len(g.Records) > 0 {
			what = g.Records[0].String()
		} else if g.Truncated {
			what = "part of a message" // a client then raises its limit
		}
		c.r.Note("Fetch v%d from %d, %d bytes at most: %s %s", v, w.from, w.max, showCode(g.ErrorCode), what)
	}
}

// newTopicWith creates a topic with settings of the form NAME=VALUE, and waits until its partitions serve fetches.
func (r *Run) newTopicWith(short string, partitions int32, settings ...string) string {
	topic := r.ID(short)
	r.checkCode("creating a topic", r.createTopic(5, topic, partitions, settings...))
	r.UntilStarted(strings.Join(append([]string{"topic", short, "is ready"}, settings...), " "), func() bool {
		for part := range partitions {
			if r.Conn("admin").fetchDecoded(11, fetchRange{topic, part, 0, 1000}).ErrorCode != 0 {
				return false
			}
		}
		return true
	})
	return topic
}

// noteListOffsets sends ListOffsets. Only version 0 can return more than one offset.
func (c *Conn) noteListOffsets(version int16, topic string, part int32, timestamp int64, maxOffsets int32) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = topic
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp, p.MaxNumOffsets, p.CurrentLeaderEpoch = part, timestamp, maxOffsets, -1
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	when := fmt.Sprint(timestamp)
	if timestamp >= 0 {
		when = fmt.Sprintf("t%+d", recordset.RelativeTime(timestamp))
	}
	var resp *kmsg.ListOffsetsResponse
	c.r.Quiet(func() { resp = Do[*kmsg.ListOffsetsResponse](c, version, req) })
	g := resp.Topics[0].Partitions[0]
	if version == 0 {
		c.r.log(fmt.Sprintf("# ListOffsets v0 of %s-%d at %s, %d at most: %s %v", c.r.showText(topic), part, when,
			maxOffsets, showCode(g.ErrorCode), g.OldStyleOffsets))
		return
	}
	found := recordset.Record{Offset: g.Offset, Time: recordset.RelativeTime(g.Timestamp)}
	c.r.log(fmt.Sprintf("# ListOffsets v%d of %s-%d at %s: %s %s", version, c.r.showText(topic), part, when,
		showCode(g.ErrorCode), strings.TrimSuffix(found.String(), " null=null")))
}

// writeTransactions writes a transaction for each outcome to partition 0. Each one has two records and a marker.
func (r *Run) writeTransactions(t topicRef, commits ...bool) {
	id := r.ID("x")
	r.awaitTxnCoordinator(id)
	c := r.Conn("transactional")
	x := c.newProducerWhenReady(id)
	for i, commit := range commits {
		r.Quiet(func() {
			r.Until("the partition is added", func() bool { return x.add(3, t.partitions(0)).Topics[0].Partitions[0].ErrorCode == 0 })
		})
		x.produce(c, 8, t, 0, int32(2*i), fmt.Sprint("commit=", commit), "too")
		r.Quiet(func() {
			r.checkCode("EndTxn", x.end(3, commit).ErrorCode)
			r.Until("the marker is written", func() bool {
				p, end := c.fetchDecoded(11, fetchRange{t.name, 0, 0, 1 << 20}), int64(3*i+3)
				return p.LastStableOffset == end && p.HighWatermark == end
			})
		})
	}
}
