package rollback

import (
	"context"
	"slices"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/logdir"
	"github.com/kcoord/kcoord/cmd/internal/downgrades/rollback"
	mv "github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// maxDamaged limits the damaged places that a report lists.
const maxDamaged = 100

const addFolders = "Add the folders of the other brokers."

// readFolders replays one replica of each partition in the log folders of brokers.
func readFolders(ctx context.Context, s *rollback.Survey, paths []string) error {
	folders, err := cli.OpenFolders(paths, logdir.OffsetsTopic, logdir.TransactionsTopic)
	if err != nil {
		return err
	}
	defer folders.Clear()
	folders.OnDamage = func(d logdir.Damage) error {
		// Skip duplicates, because a replica can be read twice.
		if place := (rollback.Damage{File: rollback.Text(d.File), Position: d.Position, Problem: rollback.Text(d.Problem)}); len(s.Damaged) < maxDamaged && !slices.Contains(s.Damaged, place) {
			s.Damaged = append(s.Damaged, place)
		}
		return nil
	}
	for _, log := range rollback.Logs {
		partitions, err := folders.Partitions(ctx, log.String())
		if err == nil && len(partitions) > 0 {
			err = readTopic(ctx, s, folders, log, partitions)
		}
		if err != nil {
			return err
		}
	}
	if len(s.Topics) == 0 {
		return cli.NoPartitions(paths)
	}
	for _, log := range rollback.Logs {
		// Only warn if the folders lack one of the coordinators' topics. The topic may never have existed, because a cluster
		// creates it on first use.
		if !slices.ContainsFunc(s.Topics, func(t rollback.Topic) bool { return t.Name == log.String() }) {
			folders.Warn("no folder has %s, so the report does not cover it", log)
			s.NoteUnchecked("no folder has "+log.String(), addFolders)
		}
	}
	s.NoteUnchecked("kcoord does not read the cluster's metadata.version from folders", "Use a running broker as --source to see whether Kafka allows the rollback.")
	return nil
}

func readTopic(ctx context.Context, s *rollback.Survey, folders *cli.Folders, log mv.Log, partitions []logdir.Partition) error {
	var size int64
	for _, p := range partitions {
		for _, replica := range p {
			size += replica.Size()
		}
	}
	folders.Begin("reading "+log.String(), size)
	var census logdir.Census
	for _, p := range partitions {
		reader := logdir.Reader{OnRead: folders.Add, OnDamage: folders.OnDamage}
		replica, err := rollback.WorstReplica(s, log, p[0], p[1:], func(r logdir.Replica, visit func(*recordbatch.Scanned) error) error {
			return reader.Read(ctx, r.Log, func(b *logdir.Batch) error { return visit(b.Scanned) })
		})
		if err != nil {
			return err
		}
		replay := s.NewReplay(log, replica.Partition)
		if err := folders.Read(ctx, replica.Log, func(b *logdir.Batch) error { return replay.Visit(b.Scanned) }); err != nil {
			return err
		}
		for _, name := range replay.Finish() {
			census.Add(name, replica.Partition)
		}
	}
	count := census.Partitions(partitions)
	missing := logdir.Missing(partitions, count)
	if len(missing) > 0 {
		s.NoteUnchecked(cli.DescribeMissing(log.String(), missing, count), addFolders)
	}
	s.Topics = append(s.Topics, rollback.Topic{Name: log.String(), Partitions: count, Missing: missing})
	return nil
}
