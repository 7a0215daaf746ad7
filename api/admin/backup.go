package admin

import (
	"bytes"
	"cmp"
	"context"
	"io"

	"github.com/rs/zerolog"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/panics"
)

// Backups is the source of backups.
type Backups interface {
	// WriteBackup writes a backup of this node's durable records and returns its checksum. It calls w and progress from
	// the caller's goroutine, and stops when w fails.
	WriteBackup(w io.Writer, progress func(percent int)) (checksum string, err error)
}

// maxSaving limits the number of concurrent backups, because a running backup keeps the log's memory and files from being freed.
const maxSaving = 4

type backups struct {
	adminpb.UnimplementedBackupsServer
	source      Backups
	coordinator Coordinator
	log         zerolog.Logger
	draining    <-chan struct{}
	saving      chan struct{} // has an element for each running backup
}

// SaveBackup streams a backup.
func (b *backups) SaveBackup(_ *adminpb.SaveBackupRequest, stream adminpb.Backups_SaveBackupServer) error {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	// Check that this node still leads, because only the leader is certain to have all acknowledged records. Any reply from a
	// shard proves that. The check uses an Inspect request, because a shard answers it without asking the broker, even if the
	// broker owns the group. So a backup works without a broker.
	probe := ownership.Inspect{Name: entity.Name{Kind: entity.Group, ID: "kcoord-backup"}}
	if _, err := inspect.AskGroup[group.Response](ctx, b.coordinator, probe); err != nil {
		return err
	}
	select {
	case b.saving <- struct{}{}:
	default:
		return status.Errorf(codes.ResourceExhausted, "%d other backups are being saved: wait for them, or stop them", maxSaving)
	}
	// stream.Send blocks while the client does not receive. So a separate goroutine reads kcoord's log for the backup. That
	// goroutine can release the log when this node stops leading, even while Send blocks.
	w := &chunkWriter{ctx: ctx, draining: b.draining, chunks: make(chan *adminpb.SaveBackupResponse)}
	var failure error
	go func() {
		defer close(w.chunks)
		var checksum string
		failure = panics.Try(func() (err error) {
			checksum, err = b.source.WriteBackup(w, func(percent int) { w.percent = int32(percent) })
			return err
		})
		failure = cmp.Or(failure, panics.Catch(func() { audit.Backup(b.log, auditCaller(ctx), w.size, checksum, failure) }))
		<-b.saving
	}()
	for chunk := range w.chunks {
		if err := stream.Send(chunk); err != nil {
			return err
		}
	}
	if _, ok := status.FromError(failure); !ok {
		return inspect.Status(failure)
	}
	return failure
}

// chunkWriter turns each write into a response.
type chunkWriter struct {
	ctx      context.Context
	draining <-chan struct{}
	chunks   chan *adminpb.SaveBackupResponse
	percent  int32
	size     int64
}

func (w *chunkWriter) Write(p []byte) (int, error) {
	select {
	case w.chunks <- &adminpb.SaveBackupResponse{Data: bytes.Clone(p), Percent: w.percent}:
		w.size += int64(len(p))
		return len(p), nil
	case <-w.ctx.Done():
		return 0, status.FromContextError(w.ctx.Err()).Err()
	case <-w.draining:
		return 0, status.Error(codes.Unavailable, "kcoord is shutting down")
	}
}
