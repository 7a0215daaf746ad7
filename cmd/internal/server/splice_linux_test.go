package server

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// bytesRead returns how much a node has read into its own memory. Linux does not count splice(2) here.
func bytesRead(n *testNode) (count int) {
	counters := must(os.ReadFile(fmt.Sprintf("/proc/%d/io", n.PID())))
	must(fmt.Sscanf(string(counters), "rchar: %d", &count))
	return count
}

// pipeEnds returns how many of a node's open files are pipes.
func pipeEnds(n *testNode) (count int) {
	for _, file := range must(filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", n.PID()))) {
		if target, _ := os.Readlink(file); strings.HasPrefix(target, "pipe:") { // the file may be closed by now
			count++
		}
	}
	return count
}

// startBrokerOfRecords returns a broker that answers each Fetch with the same records, and expects them in each Produce.
func startBrokerOfRecords(t *testing.T, size int) (*kfake.Cluster, []byte) {
	records := make([]byte, size)
	must(rand.Read(records))
	broker := startBroker(t, "one")
	broker.ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: records}}}}
		return resp, nil, true
	})
	broker.ControlKey(kmsg.Produce.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		if !bytes.Equal(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records, records) {
			t.Error("the produced records have changed")
		}
		return req.ResponseKind(), nil, true
	})
	return broker, records
}

// TestRecordsAreSpliced runs a whole server, because a wrapper around either socket can silently turn splicing off.
func TestRecordsAreSpliced(t *testing.T) {
	broker, records := startBrokerOfRecords(t, 4<<20)
	fetch := func(version int16) func(*testing.T, *testNode) {
		return func(t *testing.T, n *testNode) {
			resp := ask[*kmsg.FetchResponse](t, n, version, kmsg.NewPtrFetchRequest())
			if !bytes.Equal(resp.Topics[0].Partitions[0].RecordBatches, records) {
				t.Error("the fetched records have changed")
			}
		}
	}
	produce := func(t *testing.T, n *testNode) {
		topic := kmsg.ProduceRequestTopic{Topic: "orders", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}
		ask[*kmsg.ProduceResponse](t, n, 12, &kmsg.ProduceRequest{Acks: 1, Topics: []kmsg.ProduceRequestTopic{topic}})
	}
	for layout, settings := range map[string]string{"sidecar": "upstream=" + broker.ListenAddrs()[0], "gateway": gatewayOf(broker)} {
		n := startNode(t, "quorum.listen= data="+t.TempDir()+" "+settings)
		// From version 16 on, a gateway rewrites the end of a Fetch response.
		for name, send := range map[string]func(*testing.T, *testNode){"Produce": produce, "Fetch v12": fetch(12), "Fetch v16": fetch(16)} {
			t.Run(layout+", "+name, func(t *testing.T) {
				before := bytesRead(n)
				send(t, n)
				if copied := bytesRead(n) - before; copied > len(records)/4 {
					t.Errorf("kcoord has read %d bytes to pass on %d", copied, len(records))
				}
			})
		}
	}
}

// TestPipesStayWithinTheFileLimit lets more consumers stall than there are pipes. All of them must get their records.
func TestPipesStayWithinTheFileLimit(t *testing.T) {
	const limit = 230
	pipes := divideFileLimit(limit).pipes
	broker, records := startBrokerOfRecords(t, 16<<20) // more than the sockets' buffers hold
	n := startCommand(t, nodeAfter(fmt.Sprint("ulimit -n ", limit)), "quorum.listen= data="+t.TempDir()+" upstream="+broker.ListenAddrs()[0])
	before := pipeEnds(n)
	req := kmsg.NewPtrFetchRequest()
	req.Version = 12
	var consumers []*rawclient.Conn
	for range pipes + 3 {
		c := must(rawclient.Dial(n.Kafka))
		defer c.Close()
		if err := c.Send(req); err != nil {
			t.Fatal(err)
		}
		must(c.In.Peek(1))
		consumers = append(consumers, c)
	}
	hasAllPipes := func() error { return expect("the number of pipe ends", pipeEnds(n)-before, 2*pipes) }
	eventually(t, hasAllPipes)
	for i := range consumers {
		var resp kmsg.FetchResponse
		last := consumers[len(consumers)-1-i] // those without a pipe must not depend on the others
		if err := rawclient.Parse(must(rawclient.ReadResponse(last.In)), req.Version, &resp); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(resp.Topics[0].Partitions[0].RecordBatches, records) {
			t.Error("the records have changed")
		}
	}
	if err := hasAllPipes(); err != nil {
		t.Error(err)
	}
}
