package watcher

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

func fullGroup() *group {
	m := newMember("m", "app", "/10.0.0.1")
	m.topics, m.mayReadOthers = []string{"t"}, true
	m.assigned = []assignment{{topic: "t", partitions: []int32{0, 7}}, {topicID: [16]byte{2}, partitions: []int32{1}}}
	first := offset{partition: 0, leaderEpoch: 4, offset: 900, committed: 5000, at: 11, metadata: "note", habit: history.HabitOf(77), streak: 2}
	second := offset{partition: 7, leaderEpoch: -1, offset: 3, committed: 4000, at: -1, isDoubted: true}
	return &group{
		membership: membership{kind: consumerKind, generation: 6, protocolType: "consumer", members: []*member{m}, rebalanced: 3000},
		topics:     []topicOffsets{{name: "t", id: [16]byte{1}, offsets: []offset{first, second}}},
		pending:    []pendingOffsets{{producer: 8, entries: []entry{{topic: "u", offset: first}}}},
		partition:  49, through: topiclog.Position{Offset: 12, Epoch: 3},
		latest: 5001, sampled: 5002, quietUntil: 5003, lostSince: 5004, lostUntil: 5005, streaks: 2, wasOwn: true, isCopy: true,
	}
}

// storedGroup and storedProgress are the records as they were first stored. All later releases must read them.
const (
	storedGroup = "\x01b\x06\f\x18\x92N\x94N\x96N\x98N\x9aN\xf0.\x04\x04\x06\x10consumer\x02\x02m\x06app\x12/10.0.0.1\x02\x02" +
		"\x02t\x04\x02t\x00\x04\x00\x0e\x00 \x02\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x02" +
		"\x02\x02t \x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x04\x00\b\x88\x0e\x90N\x16\x04\x9a" +
		"\x01\x04\bnote\x0e\x01\x81\x0e\xcf\x0f\x17\x00\x9a\x01\x06\x00\x02\x10\x02\x02u\x00\x00\b\x82\x0e\xd0\x0f\x18" +
		"\x04\x9a\x01\x04\bnote"
	storedProgress = "\x01\x02 \x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\xf0.\xc0>\x02\x18\x01\x90N"
)

func readGroup(value []byte) (*group, error) {
	g, c := new(group), newReader(value, func(b []byte) string { return string(b) })
	c.group(g)
	return g, c.err()
}

func writeGroup(g *group) []byte {
	c := newWriter()
	c.group(g)
	return c.b
}

func TestStoredGroup(t *testing.T) {
	if got, err := readGroup([]byte(storedGroup)); err != nil || !reflect.DeepEqual(got, fullGroup()) || string(writeGroup(fullGroup())) != storedGroup {
		t.Errorf("read as %+v, %v, and written as %+q", got, err, writeGroup(fullGroup()))
	}
	for n := range len(storedGroup) {
		if _, err := readGroup([]byte(storedGroup[:n])); err == nil {
			t.Errorf("the first %d bytes are a group", n)
		}
	}
}

// Release 0.4.0 ignores the second flag, and takes the pattern for a topic.
func TestStoredPattern(t *testing.T) {
	want := fullGroup()
	want.members[0].pattern = "n.*"
	stored := strings.Replace(storedGroup, "\x02\x02\x02t\x04", "\x06\x04\x02t\x06n.*\x04", 1)
	if got, err := readGroup([]byte(stored)); err != nil || !reflect.DeepEqual(got, want) || string(writeGroup(want)) != stored {
		t.Errorf("read as %+v, %v, and written as %+q", got, err, writeGroup(want))
	}
}

func TestStoredProgress(t *testing.T) {
	want := progress{sourceLog, [16]byte{1}, []position{{topiclog.Position{Offset: 12, Epoch: -1}, 5000}}, 3000, 4000}
	var got progress
	r, w := newReader([]byte(storedProgress), nil), newWriter()
	r.progress(&got)
	w.progress(&want)
	if r.err() != nil || !reflect.DeepEqual(got, want) || string(w.b) != storedProgress {
		t.Errorf("read as %+v, %v, and written as %+q", got, r.err(), w.b)
	}
}

func FuzzStoredGroup(f *testing.F) {
	f.Add([]byte(storedGroup))
	f.Fuzz(func(t *testing.T, value []byte) {
		g, err := readGroup(value)
		if err != nil {
			return
		}
		value = writeGroup(g)
		if g, err = readGroup(value); err != nil || !bytes.Equal(writeGroup(g), value) {
			t.Errorf("%q is written again as %q: %v", value, writeGroup(g), err)
		}
	})
}

// No record of a broker leaves a group in a state that cannot be stored.
func FuzzRecord(f *testing.F) {
	for key, value := range map[groupmeta.Key]groupmeta.Value{
		&groupmeta.OffsetCommitKey{Group: "g", Topic: "t"}:                            &groupmeta.OffsetCommitValue{Offset: 5},
		&groupmeta.GroupMetadataKey{Group: "g"}:                                       &groupmeta.GroupMetadataValue{Members: []groupmeta.MemberMetadata{{MemberID: "m"}}},
		&groupmeta.ConsumerGroupMemberMetadataKey{Group: "g", MemberID: "m"}:          &groupmeta.ConsumerGroupMemberMetadataValue{},
		&groupmeta.ConsumerGroupCurrentMemberAssignmentKey{Group: "g", MemberID: "m"}: &groupmeta.ConsumerGroupCurrentMemberAssignmentValue{},
	} {
		k, _ := key.AppendTo(nil)
		v, _ := value.AppendTo(nil, 0)
		f.Add(k, v, false)
		f.Add(k, []byte{}, false)
	}
	f.Fuzz(func(t *testing.T, key, value []byte, isPending bool) {
		g, r, txn := fullGroup(), &recordbatch.Record{Key: key}, storage.Txn{}
		if len(value) > 0 {
			r.Value = value
		}
		if isPending {
			txn = storage.Txn{Producer: 8, Kind: storage.Pending}
		}
		d := decoder{begin: func([]byte, *recordbatch.Record) step { return step{g: g, at: 6000} }, finish: func(*step) {}}
		_ = d.record(newPartition(0, position{}), txn, r) // most inputs are unreadable
		d.end()
		if _, err := readGroup(writeGroup(g)); err != nil {
			t.Error(err)
		}
	})
}
