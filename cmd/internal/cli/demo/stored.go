package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// groupShard is the shard of the demo's group, given the default of offsets.topic.num.partitions.
var groupShard = coordinator.ShardOf(group, 50)

// storedRecord is a record from pebble.
type storedRecord struct {
	key, value string
	version    int16 // the schema version of the value
}

type decoder interface {
	Decode([]byte) (version int16, err error)
}

// groupRecord finds the group's stored record that has the same type as value. It returns the record, and decodes it into value.
func (s *server) groupRecord(ctx context.Context, value groupmeta.Value) (storedRecord, error) {
	return s.findRecord(ctx, &adminpb.ListRecordsRequest{Group: new(group)}, value, func(key []byte) bool {
		t, err := groupmeta.TypeOfKey(key)
		return err == nil && t == value.Type()
	})
}

// transactionRecord returns the record of the transactional id, and decodes it into a value.
func (s *server) transactionRecord(ctx context.Context, value decoder) (storedRecord, error) {
	return s.findRecord(ctx, &adminpb.ListRecordsRequest{TransactionalId: new(transactionalID)}, value, func([]byte) bool { return true })
}

func (s *server) findRecord(ctx context.Context, req *adminpb.ListRecordsRequest, value decoder, matches func(key []byte) bool) (storedRecord, error) {
	stream, err := adminpb.NewRecordsClient(s.api).ListRecords(ctx, req)
	if err != nil {
		return storedRecord{}, err
	}
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return storedRecord{}, fmt.Errorf("kcoord has stored no %T", value)
		}
		if err != nil {
			return storedRecord{}, err
		}
		for _, r := range resp.GetRecords() {
			if !r.GetPending() && matches(r.GetKey()) {
				version, err := value.Decode(r.GetValue())
				return storedRecord{string(r.GetKey()), string(r.GetValue()), version}, err
			}
		}
	}
}

// withGroupLog opens the pebble log of the group's shard, passes it to the function use, and closes it again.
//
// REQUIRES: kcoord is not running.
func (d *dev) withGroupLog(use func(storage.Log) error) error {
	backend, err := pebblelog.Open(filepath.Join(d.dataFolder(), datafolder.LogFolder), coordinator.Index,
		pebblelog.Options{IndexVersion: coordinator.IndexVersion, Fatal: d.abort})
	if err != nil {
		return err
	}
	log, err := backend.Open(groupShard, func(storage.Offset, error) {}) // no callback is needed, because Close waits until all records are durable
	if err == nil {
		err = use(log)
	}
	return errors.Join(err, backend.Close())
}
