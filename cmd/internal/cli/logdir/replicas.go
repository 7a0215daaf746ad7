package logdir

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/textfile"
)

// End describes where a replica's log ends, which tells how recent the replica is.
type End struct {
	LeaderEpoch int32 // -1 if the log has none, as in the old message formats
	Offset      int64 // the offset after the last valid batch; compaction does not change it

	batchEpoch int32   // the leader epoch of the last valid batch
	damage     *Damage // the damage after the last valid batch, or nil
	isEmpty    bool    // the replica has neither a batch nor damage
	epochs     []epochStart
}

// epochStart is an entry of the file leader-epoch-checkpoint.
type epochStart struct {
	epoch  int32
	offset int64
}

// lacksRecordsOf reports whether the other replica has records that this replica has lost. That is so in two cases. Either this
// replica is shorter. Or it has a leader epoch that is newer than the other replica's last batch, and that epoch begins before
// the other replica ends.
func (e End) lacksRecordsOf(other End) bool {
	return !other.isEmpty && (e.Offset < other.Offset || slices.ContainsFunc(e.epochs, func(s epochStart) bool {
		return other.batchEpoch >= 0 && s.epoch > other.batchEpoch && s.offset < other.Offset
	}))
}

// HasSameRecords reports whether two replicas end with the same batch. Their leader epochs can still differ, because
// followers learn of an epoch only from its first batch.
func (e End) HasSameRecords(other End) bool {
	return e.batchEpoch == other.batchEpoch && e.Offset == other.Offset
}

// Replica is a broker's copy of a partition.
type Replica struct {
	Log
	End End
}

// Partition contains the replicas of a partition. The most recent one is the first, and empty ones are the last.
type Partition []Replica

// Replicas finds the replicas of a topic in logs, and returns them grouped by partition, in the order of the partition numbers.
// It reads the end of each replica, and fails if the replicas come from different clusters.
func (r *Reader) Replicas(ctx context.Context, logs []Log, topic string) ([]Partition, error) {
	logs = slices.DeleteFunc(slices.Clone(logs), func(l Log) bool { return l.Topic != topic })
	slices.SortStableFunc(logs, func(a, b Log) int { return cmp.Compare(a.Partition, b.Partition) })
	// A broker marks a folder as stray if the controller does not assign that replica to it, which also happens if the metadata
	// was lost. So stray folders count only if no other folders are left.
	all := slices.Clone(logs)
	isUnused := func(l Log) bool {
		return l.suffix == "stray" && slices.ContainsFunc(all, func(o Log) bool { return o.Partition == l.Partition && o.suffix != "stray" })
	}
	logs = slices.DeleteFunc(logs, isUnused)
	if err := checkOneTopic(logs); err != nil {
		return nil, err
	}
	var partitions []Partition
	for i, l := range logs {
		end, err := r.end(ctx, l)
		if err != nil {
			return nil, err
		}
		if i == 0 || logs[i-1].Partition != l.Partition {
			partitions = append(partitions, nil)
		}
		p := &partitions[len(partitions)-1]
		*p = append(*p, Replica{l, end})
		slices.SortStableFunc(*p, func(a, b Replica) int {
			// Sort empty replicas last, whatever their leader epoch. An empty replica can have the latest epoch, if its broker
			// lost its disk and then became the leader.
			switch {
			case a.End.isEmpty && !b.End.isEmpty:
				return 1
			case b.End.isEmpty && !a.End.isEmpty:
				return -1
			}
			return cmp.Or(cmp.Compare(b.End.LeaderEpoch, a.End.LeaderEpoch), cmp.Compare(b.End.Offset, a.End.Offset))
		})
	}
	if r.OnDoubt != nil {
		strays := slices.DeleteFunc(slices.Clone(all), func(l Log) bool { return !isUnused(l) })
		for _, p := range partitions {
			r.reportDoubts(ctx, p, strays)
		}
	}
	return partitions, nil
}

// reportDoubts warns of ignored folders that may have had later records than p[0], the replica that is used.
func (r *Reader) reportDoubts(ctx context.Context, p Partition, strays []Log) {
	for _, other := range p[1:] {
		switch {
		case other.End.damage != nil:
			r.OnDoubt(fmt.Sprintf("%v: the end of this replica cannot be read, so it may have had later records than %s", other.End.damage, p[0].Path))
		case other.End.isEmpty && !p[0].End.isEmpty && other.End.LeaderEpoch > p[0].End.LeaderEpoch:
			r.OnDoubt(fmt.Sprintf("%s has the latest leader epoch, but is empty: using %s instead", other.Path, p[0].Path))
		case p[0].End.lacksRecordsOf(other.End):
			r.OnDoubt(fmt.Sprintf("%s has records that %s lacks, but is ignored for its older leader epoch: to use it, leave out the other folder", other.Path, p[0].Path))
		}
	}
	for _, stray := range strays {
		if stray.Partition != p[0].Partition {
			continue
		}
		if end, err := r.end(ctx, stray); err == nil && end.Offset > p[0].End.Offset {
			r.OnDoubt(fmt.Sprintf("%s is longer than %s, but is ignored as stray: to use it, name only the stray folders", stray.Path, p[0].Path))
		}
	}
}

// checkOneTopic compares the topic ids, which brokers store since Kafka 2.8.
func checkOneTopic(logs []Log) error {
	var firstID, firstPath string
	for _, l := range logs {
		if l.isFile {
			return usererror.Errorf("%s is a single segment: name its folder, because a partition can have several", l.Path)
		}
		fields := readFields(filepath.Join(l.Path, "partition.metadata"))
		switch at := slices.Index(fields, "topic_id:") + 1; {
		case at == 0 || at == len(fields) || len(fields[at]) != 22:
		case firstID == "":
			firstID, firstPath = fields[at], l.Path
		case fields[at] != firstID:
			return usererror.Errorf("%s and %s have different topic ids: name only the folders of one cluster", firstPath, l.Path)
		}
	}
	return nil
}

// readFields returns the words of a small file, or nil if the file cannot be read. That is no error, because the segments alone
// contain all necessary data.
func readFields(path string) []string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	raw, _ := textfile.Limit{Bytes: 16 << 20}.ReadFile(path)
	return strings.Fields(textfile.Decode(raw))
}

// end returns the end of a log. It finds it in the last segment that contains a batch.
func (r *Reader) end(ctx context.Context, l Log) (End, error) {
	end := End{LeaderEpoch: -1, isEmpty: true}
	for _, s := range slices.Backward(l.Segments) {
		e, err := r.endOf(ctx, s)
		if err != nil {
			return end, err
		}
		end.damage = cmp.Or(end.damage, e.damage)
		end.isEmpty = end.damage == nil && e.Offset <= s.Base
		end.LeaderEpoch, end.Offset = e.LeaderEpoch, max(end.Offset, e.Offset)
		if e.Offset > s.Base {
			break
		}
	}
	end.batchEpoch = end.LeaderEpoch
	// A new leader adds its epoch to this file before it writes a batch. The file contains a version, a count, and then pairs of
	// an epoch and its first offset. If an epoch begins after the end of the log, its batches were lost in a crash.
	fields := readFields(filepath.Join(l.Path, "leader-epoch-checkpoint"))
	for i := 2; i+1 < len(fields); i += 2 {
		epoch, err := strconv.ParseInt(fields[i], 10, 32)
		if start, startErr := strconv.ParseInt(fields[i+1], 10, 64); err == nil && startErr == nil && start <= end.Offset {
			end.LeaderEpoch = max(end.LeaderEpoch, int32(epoch))
			end.epochs = append(end.epochs, epochStart{int32(epoch), start})
		}
	}
	return end, nil
}

// endOf returns the end of a segment's last valid batch. It does not report damage to r.OnDamage, because a later read of the
// whole replica does that.
func (r *Reader) endOf(ctx context.Context, s Segment) (End, error) {
	end := End{LeaderEpoch: -1, Offset: s.Base}
	quiet := Reader{OnRead: r.OnRead, OnDamage: func(d Damage) error {
		end.damage = cmp.Or(end.damage, &d)
		return nil
	}}
	err := quiet.Read(ctx, Log{Segments: []Segment{s}}, func(b *Batch) error {
		end.Offset, end.damage = b.Next, nil
		if b.Frame().Magic == 2 {
			end.LeaderEpoch = b.LeaderEpoch
		}
		return nil
	})
	return end, err
}
