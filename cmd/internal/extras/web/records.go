package web

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/groupmeta"
)

// maxRecordBytes limits the total size of the keys and values that a view reads. It is enough for some tens of thousands of
// offsets.
const maxRecordBytes = 4 << 20

// recordsView shows the stored records of a group or a transactional id.
type recordsView struct {
	*view
	ID          string
	IsTxn       bool
	Absent      string // why kcoord has no records; may be empty
	Records     paged[record]
	IsTruncated bool
}

// listing holds the first records of a group or transactional id.
type listing struct {
	records     []*adminpb.StoredRecord
	isTruncated bool
}

func loadRecords(ctx context.Context, v *view) any {
	r := &recordsView{view: v, ID: v.Param("group"), IsTxn: v.query.Has("transactional-id")}
	req := &adminpb.ListRecordsRequest{Group: &r.ID}
	if r.IsTxn {
		r.ID, req = v.Param("transactional-id"), &adminpb.ListRecordsRequest{TransactionalId: &r.ID}
	}
	v.Title = "Records of " + short(r.ID)
	var read *listing
	fetch(ctx, v, "the records", &read, accept(codes.NotFound, &r.Absent, r.list), req)
	v.calls.Wait()
	if read == nil {
		return r
	}
	slices.SortStableFunc(read.records, func(a, b *adminpb.StoredRecord) int { return cmp.Compare(recordRank(a), recordRank(b)) })
	page := pageOf(v, "records", read.records, rowsPerPage)
	r.Records.pager, r.IsTruncated = page.pager, read.isTruncated
	for _, stored := range page.Items {
		r.Records.Items = append(r.Records.Items, record{cli.NewRecordLine(stored, r.IsTxn)})
	}
	return r
}

func (r *recordsView) list(ctx context.Context, req *adminpb.ListRecordsRequest, _ ...grpc.CallOption) (*listing, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // releases the log's snapshot if records are left
	stream, err := r.api.ListRecords(ctx, req)
	if err != nil {
		return nil, err
	}
	read, size := new(listing), 0
	for {
		resp, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return read, nil
		case err != nil:
			return nil, err
		case size >= maxRecordBytes:
			read.isTruncated = true
			return read, nil
		}
		for _, stored := range resp.GetRecords() {
			read.records, size = append(read.records, stored), size+len(stored.GetKey())+len(stored.GetValue())
		}
	}
}

// recordRank puts committed offsets last, because thousands of them would hide the other records.
func recordRank(r *adminpb.StoredRecord) int {
	if t, err := groupmeta.TypeOfKey(r.GetKey()); err == nil && t == groupmeta.TypeOffsetCommit && !r.GetPending() {
		return 1
	}
	return 0
}

// ListCommand returns the command that prints all records.
func (r *recordsView) ListCommand() string {
	if r.IsTxn {
		return r.Command("kcoord record list --transactional-id %s", r.ID)
	}
	return r.Command("kcoord record list --group %s", r.ID)
}

// record is a decoded record.
type record struct{ *cli.RecordLine }

// taggedFields has the tagged fields of the records that kcoord writes. Kafka's JSON does not mark them.
var taggedFields = map[string][]string{
	"OffsetCommitValue":                          {"topicId"},
	"ConsumerGroupMetadataValue":                 {"metadataHash"},
	"ConsumerGroupMemberMetadataValue":           {"classicMemberMetadata"},
	"ConsumerGroupTargetAssignmentMetadataValue": {"assignmentTimestamp"},
	"ConsumerGroupCurrentMemberAssignmentValue":  {"assignmentEpochs"},
	"TransactionLogValue":                        {"previousProducerId", "nextProducerId", "nextProducerEpoch", "clientTransactionVersion"},
}

// TaggedFields returns the names of the known tagged fields that the record has.
func (r record) TaggedFields() (names []string) {
	for _, name := range taggedFields[r.Type] {
		if bytes.Contains(r.JSON, []byte(`"`+name+`":`)) { // text inside a JSON string cannot match, because its quotes are escaped
			names = append(names, name)
		}
	}
	return names
}
