package historystore_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
)

// TestPaceSurvivesCrash has groups that are read ahead, and groups that are too large for that.
func TestPaceSurvivesCrash(t *testing.T) {
	const groups = 100
	for _, partitions := range []int{1, 200} {
		o := options(coordinator.HistoryConfig{})
		o.IdleMemory = 1 << 24
		run(t, o, func(w *world) {
			commit := func(even, odd int64) {
				for i := range groups {
					offsets := make([]int64, partitions)
					offsets[0] = []int64{even, odd}[i%2]
					w.commit(fmt.Sprint("g", i), offsets...)
				}
			}
			commit(900_000, 900_000)
			commit(900_100, 900_100)
			age()
			commit(900_200, 900_200)
			w.crash()
			commit(900_300, 905_000)
			for i := range groups {
				w.want(w.read(fmt.Sprint("g", i), only(history.Committed)), []string{"900000!", "900000! 905000!"}[i%2])
			}
		})
	}
}

// TestLoadReadsAhead has busy and idle groups side by side. Each must have all its records, however it was loaded.
func TestLoadReadsAhead(t *testing.T) {
	const groups = 300
	name := func(i int) string { return fmt.Sprintf("g\x00%03d", i) }
	isBusy := func(i int) bool { return i%3 != 0 }
	o := options(coordinator.HistoryConfig{})
	o.IdleMemory, o.History.Enabled, o.Group.MaxSessionTimeout, o.Group.MaxSize = 1<<24, false, time.Hour, 1
	run(t, o, func(w *world) {
		for i := range groups {
			w.commit(name(i), 1, 2)
			if i%5 == 0 { // a header, and a private record
				w.joinAndLeave(name(i))
				w.do(refusedCommit(name(i)))
			}
		}
		time.Sleep(history.MaxStartPause)
		for i := range groups {
			if isBusy(i) {
				w.commit(name(i), int64(i))
			}
		}
		w.crash()

		first := func(i int) int64 { return map[bool]int64{true: int64(i), false: 1}[isBusy(i)] }
		const asked = 80
		for i := range asked {
			w.expectGroup(name(i), first(i), i%5 == 0)
		}
		if ahead := w.Stats().Misses - asked; ahead < 20 || ahead > 40 {
			t.Errorf("%d groups were read ahead, but the second pages of both shards have about 32 more busy ones", ahead)
		}
		for i := range groups {
			w.expectGroup(name(i), first(i), i%5 == 0)
		}
		if loaded := w.Stats().Misses; loaded != groups {
			t.Errorf("%d loads", loaded)
		}
	})
}

func (w *world) joinAndLeave(id string) {
	join := &kmsg.JoinGroupRequest{Group: id, ProtocolType: "consumer", SessionTimeoutMillis: 60_000, Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}
	member := ask[*kmsg.JoinGroupResponse](w, group.Join{JoinGroupRequest: join}).MemberID
	w.do(group.Leave{LeaveGroupRequest: &kmsg.LeaveGroupRequest{Group: id, MemberID: member}})
}

func refusedCommit(id string) group.TxnCommit {
	return group.TxnCommit{TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
		TransactionalID: "pay", Group: id, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "clicks", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 9}}}},
	}}
}

func (w *world) expectGroup(id string, first int64, hasAllRecords bool) {
	w.Helper()
	fetched := ask[*kmsg.OffsetFetchResponseGroup](w, group.Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1}})
	if got := fetched.Topics[0].Partitions; len(got) != 2 || got[0].Offset != first || got[1].Offset != 2 {
		w.Errorf("%q has the offsets %+v", id, got)
	}
	hasHeader := ask[*kmsg.DescribeGroupsResponseGroup](w, group.Describe{Group: id}).ProtocolType == "consumer"
	s, err := w.Inspect(w.Context(), entity.Name{Kind: entity.Group, ID: id})
	if hasPrivate := s.Records[membercheck.Label] != nil; err != nil || hasHeader != hasAllRecords || hasPrivate != hasAllRecords {
		w.Errorf("%q has a header: %t, and a private record: %t; error %v", id, hasHeader, hasPrivate, err)
	}
}

func ask[Resp any](w *world, req group.Request) Resp {
	done := make(chan group.Response, 1)
	w.StoredGroup(req, func(resp group.Response, _ error) { done <- resp })
	return (<-done).(Resp)
}
