package server

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// bytesRead returns how much a node has read into its own memory. Linux does not count splice(2) here.
func bytesRead(n *testNode) (count int) {
	counters := must(os.ReadFile(fmt.Sprintf("/proc/%d/io", n.PID())))
	must(fmt.Sscanf(string(counters), "rchar: %d", &count))
	return count
}

// TestFetchIsSpliced runs a whole server, because a wrapper around either socket can silently turn splicing off.
func TestFetchIsSpliced(t *testing.T) {
	records := make([]byte, 4<<20)
	must(rand.Read(records))
	broker := startBroker(t, "one")
	broker.ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: records}}}}
		return resp, nil, true
	})
	for name, settings := range map[string]string{"sidecar": "upstream=" + broker.ListenAddrs()[0], "gateway": gatewayOf(broker)} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, "quorum.listen= data="+t.TempDir()+" "+settings)
			for _, version := range []int16{12, 16} { // from version 16 on, a gateway rewrites the end of the response
				before := bytesRead(n)
				resp := ask[*kmsg.FetchResponse](t, n, version, kmsg.NewPtrFetchRequest())
				if !bytes.Equal(resp.Topics[0].Partitions[0].RecordBatches, records) {
					t.Errorf("version %d: the records have changed", version)
				}
				copied := bytesRead(n) - before
				if copied > len(records)/4 {
					t.Errorf("version %d: kcoord has read %d bytes to pass on %d", version, copied, len(records))
				}
			}
		})
	}
}
