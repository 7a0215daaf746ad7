package admin

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

// commitThousands gives the group "large" this many thousands of offsets.
func commitThousands(t *testing.T, node *coordinator.Node, thousands int32) {
	for i := range thousands {
		topic := kmsg.OffsetCommitRequestTopic{Topic: "orders"}
		for p := range int32(1000) {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: i*1000 + p})
		}
		req := &kmsg.OffsetCommitRequest{Group: "large", Generation: -1, RetentionTimeMillis: -1, Topics: []kmsg.OffsetCommitRequestTopic{topic}}
		ask[*kmsg.OffsetCommitResponse](t, node, group.Commit{OffsetCommitRequest: req})
	}
}

func TestRecordsComeInPages(t *testing.T) {
	node := openNode(t)
	commitThousands(t, node, 100)
	c := adminpb.NewRecordsClient(dial(t, New(Options{Coordinator: node, CurrentNode: always(node)})))
	stream, err := c.ListRecords(t.Context(), &adminpb.ListRecordsRequest{Group: new("large")})
	count := 0
	for err == nil {
		var resp *adminpb.ListRecordsResponse
		resp, err = stream.Recv()
		count += len(resp.GetRecords())
		if size := proto.Size(resp); size > 2*recordPageBytes {
			t.Fatalf("a response has %d bytes", size)
		}
	}
	if !errors.Is(err, io.EOF) || count != 100_000 {
		t.Errorf("got %d records, and then %v", count, err)
	}
}

// stalledReader is a client that reads only after resume is closed.
type stalledReader struct {
	adminpb.Records_ListRecordsServer
	ctx             context.Context
	stalled, resume chan struct{}
}

func (s stalledReader) Context() context.Context { return s.ctx }

func (s stalledReader) Send(*adminpb.ListRecordsResponse) error {
	s.stalled <- struct{}{}
	<-s.resume
	return nil
}

func TestStalledListingOfRecordsBlocksNothing(t *testing.T) {
	node := openNode(t)
	commitThousands(t, node, 5)
	service := &records{node: func() *coordinator.Node { return node }, listing: make(chan struct{}, 1)}
	term, endTerm := context.WithCancel(t.Context())
	client := stalledReader{ctx: term, stalled: make(chan struct{}), resume: make(chan struct{})}
	req := &adminpb.ListRecordsRequest{Group: new("large")}
	ended := make(chan error)
	go func() { ended <- service.ListRecords(req, client) }()
	<-client.stalled
	commitThousands(t, node, 1)
	if err := service.ListRecords(req, client); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("one listing too many: %v", err)
	}
	endTerm()
	service.listing <- struct{}{} // waits until the log is released
	close(client.resume)
	if err := <-ended; status.Code(err) != codes.Canceled {
		t.Errorf("the incomplete listing has ended with %v", err)
	}
}
