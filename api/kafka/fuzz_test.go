package kafka

import (
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

// replyToAll replies to all requests immediately, and parks none.
func replyToAll(req group.Request) (group.Response, error, bool) {
	if _, join := req.(group.Join); join {
		return kmsg.NewPtrJoinGroupResponse(), nil, true
	}
	return replyOK(req)
}

// FuzzRequests sends any bytes. The server must not panic or send incomplete frames, and must keep other connections.
func FuzzRequests(f *testing.F) {
	for _, b := range corpus(f) {
		f.Add(b)
	}
	for _, req := range []kmsg.Request{heartbeatOf("g"), joinOf("g"), commitOf(topicOf("t", [16]byte{}, 0, 1)), fetchOf(7, [16]byte{}, "g"), apiVersionsRequest(), kmsg.NewPtrMetadataRequest()} {
		for _, v := range []int16{req.MaxVersion(), req.MaxVersion() / 2} {
			req.SetVersion(v)
			f.Add(append(frame(1, req), frame(2, req)...))
		}
	}
	longPoll := &kmsg.FetchRequest{Version: 3, ReplicaID: -1, MaxWaitMillis: math.MaxInt32, MinBytes: 1, Topics: []kmsg.FetchRequestTopic{
		{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1}}},
	}}
	f.Add(append(frame(1, longPoll), frame(2, longPoll)...))
	s := newTestServer(f, replyToAll)
	s.topic("t")
	// Without a broker, no Fetch can wait for records.
	refused := func() (net.Conn, error) { return nil, errors.New("refused") }
	s.dialBroker.Store(&refused)
	var once sync.Mutex
	other := s.client()
	f.Fuzz(func(t *testing.T, sent []byte) {
		ours, theirs := net.Pipe()
		s.srv.start(newDirectConn(s.srv, theirs, &port{listener: &Listener{}, node: -1}))
		read := make(chan struct{})
		go func() {
			defer close(read)
			for {
				var head [4]byte
				if _, err := io.ReadFull(ours, head[:]); err != nil {
					return
				}
				n := int64(binary.BigEndian.Uint32(head[:]))
				if got, err := io.Copy(io.Discard, io.LimitReader(ours, n)); err != nil || got != n && got > 0 {
					return
				}
			}
		}()
		ours.Write(sent)
		ours.Close()
		<-read
		once.Lock()
		defer once.Unlock()
		other.t = t
		do[*kmsg.HeartbeatResponse](other, 4, heartbeatOf("g"))
	})
}
