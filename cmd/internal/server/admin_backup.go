package server

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/datafolder/backup"
	"github.com/kcoord/kcoord/internal/panics"
)

// A backup pauses after each backupBurst bytes of the log. Otherwise the backup and the client that receives it would each use a
// whole core, and slow down the commits.
const (
	backupBurst = 64 << 10
	backupPause = time.Millisecond
)

// markTimeout limits the wait for writing the record that marks a backup in the log. After that, the backup continues without the
// record, because a quorum that cannot write still needs backups, for example when its disks are full.
const markTimeout = 5 * time.Second

// WriteBackup implements admin.Backups.
func (s *server) WriteBackup(out io.Writer, progress func(percent int)) (checksum string, err error) {
	if s.space.IsBlocked() { // a backup begins with a synced write, which needs disk space
		return "", errors.New("kcoord's disk is full, and its reserve is used up: free some space or inodes there")
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), markTimeout)
	defer cancel()
	isMarked := s.nodes.marker.Load().Mark(ctx) == nil
	w, err := backup.NewWriter(out)
	if err != nil {
		return "", err
	}
	export := s.backend.Export
	if s.quorum != nil {
		export = s.quorum.store.Export
	}
	burst := 0
	err = export(func(key, value []byte) error {
		if burst += len(key) + len(value); burst >= backupBurst {
			burst = 0
			time.Sleep(backupPause)
		}
		return panics.Try(func() error { return w.Add(key, value) }) // the storage layer calls this function, and a panic there would end the process
	}, progress)
	if err != nil {
		return "", err
	}
	source, err := s.backupSource(began) // read the coordinator epoch after the export, so that no exported record has a later epoch
	if err != nil {
		return "", err
	}
	source.IsMarked = isMarked
	return w.Finish(source)
}

func (s *server) backupSource(began time.Time) (source backup.Source, err error) {
	source = backup.Source{
		Saved: began.UnixMilli(), Release: s.version, Shards: s.config.Shards, TxnShards: s.config.TxnShards,
		CoordinatorEpoch: datafolder.StoredEpoch(s.config.Data),
	}
	if q := s.quorum; q != nil {
		st, err := q.store.State()
		if err != nil {
			return source, err
		}
		source.Quorum, source.CoordinatorEpoch = q.membership.ClusterID, max(source.CoordinatorEpoch, st.Epoch)
	}
	source.KafkaCluster, err = datafolder.ClusterOf(s.config.Data)
	return source, err
}
