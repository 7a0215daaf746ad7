package admin

import (
	"bytes"
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/storage"
)

// These constants limit the listings of records. Each running listing holds a snapshot of the log, and so keeps the log's memory
// and files from being freed.
const (
	maxListing = 8
	// maxListingPause is how long a listing waits for a client that does not read.
	maxListingPause = time.Minute
	// recordPageBytes is the size of the keys and values in one response, unless a single record is larger.
	recordPageBytes = 64 << 10
)

type records struct {
	adminpb.UnimplementedRecordsServer
	node        func() *coordinator.Node
	watchesOnly bool
	draining    <-chan struct{}
	listing     chan struct{} // has an element for each running listing
}

// ListRecords streams the stored records of a group or transactional id.
func (r *records) ListRecords(req *adminpb.ListRecordsRequest, stream adminpb.Records_ListRecordsServer) error {
	node := r.node()
	switch {
	case node == nil:
		return r.UnimplementedRecordsServer.ListRecords(req, stream)
	case (req.Group == nil) == (req.TransactionalId == nil):
		return status.Error(codes.InvalidArgument, "set either group or transactional_id")
	case r.watchesOnly:
		return status.Error(codes.NotFound, "kcoord watch coordinates nothing, so it stores none of Kafka's records: read the broker's files with kcoord log dump")
	}
	name := entity.Name{Kind: entity.Group, ID: req.GetGroup()}
	if req.TransactionalId != nil {
		name = entity.Name{Kind: entity.Txn, ID: req.GetTransactionalId()}
	}
	select {
	case r.listing <- struct{}{}:
	default:
		return status.Errorf(codes.ResourceExhausted, "%d other listings of records are running: wait for them, or stop them", maxListing)
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	// Send blocks while the client does not read. So another goroutine reads the log. That goroutine can release the log when
	// this node stops leading, even while Send blocks.
	pages := make(chan []*adminpb.StoredRecord)
	var failure error
	go func() {
		defer close(pages)
		failure = panics.Try(func() error { return r.read(ctx, node, name, pages) })
		<-r.listing
	}()
	for page := range pages {
		if err := stream.Send(&adminpb.ListRecordsResponse{Records: page}); err != nil {
			return err
		}
	}
	if errors.Is(failure, coordinator.ErrAtBroker) {
		return status.Errorf(codes.NotFound, "the broker owns %s %q and stores its records: read the broker's files with kcoord log dump", name.Kind, name.ID)
	}
	if _, ok := status.FromError(failure); !ok {
		return inspect.Status(failure)
	}
	return failure
}

// read sends the stored records of a group or transactional id to a channel. It fails if there are none.
func (r *records) read(ctx context.Context, node *coordinator.Node, name entity.Name, pages chan<- []*adminpb.StoredRecord) error {
	var page []*adminpb.StoredRecord
	pageBytes := 0
	err := node.StoredRecords(ctx, name, func(at storage.Offset, rec storage.Record) error {
		size := len(rec.Key) + len(rec.Value)
		if len(page) > 0 && pageBytes+size > recordPageBytes {
			if err := r.send(ctx, pages, page); err != nil {
				return err
			}
			page, pageBytes = nil, 0
		}
		pageBytes += size
		page = append(page, &adminpb.StoredRecord{
			Key: bytes.Clone(rec.Key), Value: bytes.Clone(rec.Value), LogOffset: int64(at), TimestampMs: rec.Time.UnixMilli(),
			Pending: rec.Txn.Kind == storage.Pending, ProducerId: rec.Txn.Producer, ProducerEpoch: int32(rec.Txn.Epoch),
		})
		return nil
	})
	if err != nil {
		return err
	}
	if len(page) == 0 {
		return noRecordsError(ctx, node, name)
	}
	return r.send(ctx, pages, page)
}

func (r *records) send(ctx context.Context, pages chan<- []*adminpb.StoredRecord, page []*adminpb.StoredRecord) error {
	select {
	case pages <- page:
		return nil
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	case <-r.draining:
		return status.Error(codes.Unavailable, "kcoord is shutting down")
	case <-time.After(maxListingPause):
		return status.Error(codes.Aborted, "the output was not read for a minute: write it to a file")
	}
}

// noRecordsError says why a group or transactional id has no stored records.
func noRecordsError(ctx context.Context, node *coordinator.Node, name entity.Name) error {
	answer, err := node.Owner(ctx, ownership.Question{Name: name})
	switch {
	case errors.Is(err, ownership.ErrHidden):
		return inspect.HiddenError{ID: name.ID}
	case err != nil:
		return status.Errorf(codes.Unavailable, "kcoord stores no records of %s %q, and cannot tell whether the broker has it: %v", name.Kind, name.ID, err)
	case answer.Owner == ownership.Broker:
		return coordinator.ErrAtBroker
	case name.Kind == entity.Txn:
		return unknownIDError(name.ID)
	case node.HasGroup(name.ID):
		return status.Errorf(codes.NotFound, "group %q has no stored records yet: wait for its first rebalance or commit", name.ID)
	}
	return status.Errorf(codes.NotFound, "there is no group %q", name.ID)
}
