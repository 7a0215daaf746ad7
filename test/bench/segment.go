//go:build linux

package main

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/recordbin"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	segmentGroups = 10_000
	groupMembers  = 4
)

// segment is a generated segment of __consumer_offsets.
type segment struct {
	path                            string
	size, records, offsets, members int
}

type segmentWriter struct {
	segment
	t      rig.T
	file   *bufio.Writer
	batch  recordbatch.Builder
	millis int64
}

// writeSegment writes uncompressed batches until the file has at least this size. Of 100 writes, one stores the members of
// a classic group, five commit offsets in a transaction, and the others commit offsets without one.
func (b *bench) writeSegment(size int) segment {
	folder := filepath.Join(b.t.TempDir(), "__consumer_offsets-0")
	b.check(os.Mkdir(folder, 0o700))
	file, err := os.Create(filepath.Join(folder, "00000000000000000000.log"))
	b.check(err)
	defer file.Close()
	w := segmentWriter{segment: segment{path: file.Name()}, t: b.t, file: bufio.NewWriterSize(file, 1<<20), millis: 1_750_000_000_000}
	random := rand.New(rand.NewPCG(1, 1))
	for i := 0; w.size < size; i++ {
		w.millis += 1 + random.Int64N(10)
		n := random.IntN(segmentGroups)
		group, topic, partitions := fmt.Sprintf("order-service-%05d", n), fmt.Sprintf("shop.orders.%03d", n%500), int32(5+n%11)
		switch {
		case i%100 == 0:
			w.writeMembers(group, topic, partitions)
		case i%20 == 1:
			w.writeOffsets(group, topic, partitions, storage.Txn{Producer: int64(n), Epoch: 1, Kind: storage.Pending})
			w.writeMarker(storage.Txn{Producer: int64(n), Epoch: 1, Kind: storage.Commit})
		default:
			w.writeOffsets(group, topic, partitions, storage.Txn{})
		}
	}
	b.check(w.file.Flush())
	b.check(file.Sync()) // otherwise the kernel writes during the measurement
	return w.segment
}

func (w *segmentWriter) writeOffsets(group, topic string, partitions int32, txn storage.Txn) {
	w.batch.Reset(int64(w.records), txn)
	hash := sha256.Sum256([]byte(topic))
	for p := range partitions {
		w.add(&groupmeta.OffsetCommitKey{Group: group, Topic: topic, Partition: p}, &groupmeta.OffsetCommitValue{
			Offset: 100_000_000 + int64(w.offsets), LeaderEpoch: 7 + p%6, CommitTimestamp: w.millis, ExpireTimestamp: -1, TopicID: recordbin.UUID(hash[:16]),
		}, 4)
		w.offsets++
	}
	w.finish()
}

func (w *segmentWriter) writeMembers(group, topic string, partitions int32) {
	value := groupmeta.GroupMetadataValue{ProtocolType: "consumer", Generation: 12, Protocol: recordbin.Some("range"), CurrentStateTimestamp: w.millis}
	for m := range int32(groupMembers) {
		assigned := kmsg.ConsumerMemberAssignmentTopic{Topic: topic}
		for p := m; p < partitions; p += groupMembers {
			assigned.Partitions = append(assigned.Partitions, p)
		}
		subscription := kmsg.ConsumerMemberMetadata{Version: 3, Topics: []string{topic}, Generation: 11}
		assignment := kmsg.ConsumerMemberAssignment{Version: 3, Topics: []kmsg.ConsumerMemberAssignmentTopic{assigned}}
		client := fmt.Sprintf("consumer-%s-%d", group, m)
		value.Members = append(value.Members, groupmeta.MemberMetadata{
			MemberID: fmt.Sprintf("%s-%036d", client, w.members), ClientID: client, ClientHost: "/192.0.2.17", RebalanceTimeout: 300_000, SessionTimeout: 45_000,
			Subscription: subscription.AppendTo(nil), Assignment: assignment.AppendTo(nil),
		})
		w.members++
	}
	value.Leader = recordbin.Some(value.Members[0].MemberID)
	w.batch.Reset(int64(w.records), storage.Txn{})
	w.add(&groupmeta.GroupMetadataKey{Group: group}, &value, 3)
	w.finish()
}

func (w *segmentWriter) writeMarker(txn storage.Txn) {
	w.batch.Reset(int64(w.records), txn)
	key, value := storage.AppendControl(nil, nil, txn.Kind, 1)
	w.batch.Append(key, value, w.millis)
	w.finish()
}

func (w *segmentWriter) add(key groupmeta.Key, value groupmeta.Value, version int16) {
	k, err := key.AppendTo(make([]byte, 0, 64))
	rig.Check(w.t, err)
	v, err := value.AppendTo(make([]byte, 0, 64), version)
	rig.Check(w.t, err)
	w.batch.Append(k, v, w.millis)
}

func (w *segmentWriter) finish() {
	w.records += w.batch.Count()
	n, err := w.file.Write(w.batch.Finish())
	rig.Check(w.t, err)
	w.size += n
}
