package web

import (
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	pb "github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/txnlog"
)

func stored(t *testing.T, key interface{ AppendTo([]byte) ([]byte, error) }, value interface {
	AppendTo([]byte, int16) ([]byte, error)
}, version int16,
) *pb.StoredRecord {
	k, keyErr := key.AppendTo(nil)
	v, err := value.AppendTo(nil, version)
	if keyErr != nil || err != nil {
		t.Fatal(keyErr, err)
	}
	return &pb.StoredRecord{Key: k, Value: v}
}

func storedOffset(t *testing.T, partition int32, metadata string) *pb.StoredRecord {
	value := groupmeta.NewOffsetCommitValue()
	value.Offset, value.Metadata, value.TopicID = 7, metadata, [16]byte{1}
	return stored(t, &groupmeta.OffsetCommitKey{Group: "g", Topic: "orders", Partition: partition}, value, 4)
}

// listed answers each call of ListRecords with one response.
func listed(records ...*pb.StoredRecord) answer {
	var previous any
	return func(_ context.Context, req any) (proto.Message, error) {
		if req == previous {
			return nil, io.EOF
		}
		previous = req
		return &pb.ListRecordsResponse{Records: records}, nil
	}
}

func TestRecordsOfGroup(t *testing.T) {
	h := newHarness(t, onLoopback)
	h.answers["DescribeGroups"] = described(&pb.DescribedGroup{State: "Stable"})
	if r := h.get("/group?wait&id=a%26b"); !strings.Contains(r.html, `href="records?group=a%26b"`) {
		t.Errorf("the group has no link to its records: %s", r.html)
	}
	var all []*pb.StoredRecord
	for p := range int32(100) {
		all = append(all, storedOffset(t, p, `"metadataHash":`))
	}
	all[99].Pending = true
	group := &groupmeta.ConsumerGroupMetadataValue{UnknownTags: groupmeta.UnknownTags("").Append(9, []byte{0xab})}
	all = append(all, stored(t, &groupmeta.ConsumerGroupMetadataKey{Group: "g"}, group, 0), &pb.StoredRecord{Key: []byte{0, 2, 0, 1, 'g'}, Value: []byte{0xfe}})
	h.answers["ListRecords"] = listed(all...)
	h.get("/records?wait&group=g").expect(200, "102 records", "1 to 25 of 102", "kcoord record list --group g", "!reads only", "!Tagged metadataHash",
		"Content OffsetCommitValue version 4 pending", `"partition":99} Value {"offset":7,`, "Tagged topicId ConsumerGroupMetadataValue version 0",
		"Tag 9 Unknown, in json: ab GroupMetadataValue unreadable", "Value fe Error")
	h.get("/records?wait&group=g&records=5").expect(200, "101 to 102 of 102", `"partition":98}`)

	h.answers["ListRecords"] = failure(codes.NotFound, "the broker owns it")
	h.get("/records?wait&group=g").expect(200, "The broker owns it.", "!record list", "!Cannot show")
	h.answers["ListRecords"] = failure(codes.Unavailable, "no leader")
	h.get("/records?wait&group=g").expect(200, "Cannot show the records: no leader.")
}

func TestRecordOfTransactionalID(t *testing.T) {
	h := newHarness(t, onLoopback)
	value := txnlog.NewTransactionLogValue()
	value.ClientTransactionVersion = 2
	list := listed(stored(t, &txnlog.TransactionLogKey{TransactionalID: "pay"}, value, 1))
	h.answers["ListRecords"] = func(ctx context.Context, req any) (proto.Message, error) {
		if r := req.(*pb.ListRecordsRequest); r.Group != nil || r.GetTransactionalId() != "pay" {
			t.Errorf("the request is %v", r)
		}
		return list(ctx, req)
	}
	h.get("/records?wait&transactional-id=pay").expect(200, "TransactionLogValue version 1", "Tagged clientTransactionVersion The page", "--transactional-id pay")
}

func TestRecordsOfHugeGroupAreBounded(t *testing.T) {
	h := newHarness(t, onLoopback)
	h.answers["ListRecords"] = with(&pb.ListRecordsResponse{Records: []*pb.StoredRecord{storedOffset(t, 0, strings.Repeat("x", 30_000))}}) // without an end
	r := h.get("/records?wait&group=g")
	r.expect(200, "The page reads only the first 140 records.", "xx…xx")
	if len(r.html) > 100_000 {
		t.Errorf("the view has %d bytes", len(r.html))
	}
}

// TestTaggedFieldsFollowTheSchemas leaves out share groups and streams groups, which kcoord does not coordinate.
func TestTaggedFieldsFollowTheSchemas(t *testing.T) {
	holders := map[string]string{"AssignedTopicPartitions": "ConsumerGroupCurrentMemberAssignmentValue"}
	header, tagged := regexp.MustCompile(`^(?:value \d+|struct) (\w+)`), regexp.MustCompile(`^  (\w+).* tag \d`)
	want := map[string][]string{}
	for _, file := range []string{"groupmeta", "txnlog"} {
		schema, err := os.ReadFile("../../../../" + file + "/records.schema")
		if err != nil {
			t.Fatal(err)
		}
		for block := range strings.SplitSeq(string(schema), "\n\n") {
			name := ""
			for line := range strings.Lines(block) {
				if m := header.FindStringSubmatch(line); m != nil {
					name = m[1]
				}
				isOwn := !strings.HasPrefix(name, "Share") && !strings.HasPrefix(name, "Streams") && name != "AssignedTaskIds"
				if m := tagged.FindStringSubmatch(line); m != nil && isOwn {
					if holder := holders[name]; holder != "" {
						name = holder
					}
					want[name] = append(want[name], m[1])
				}
			}
		}
	}
	if fmt.Sprint(taggedFields) != fmt.Sprint(want) {
		t.Errorf("got %v, want %v", taggedFields, want)
	}
}
