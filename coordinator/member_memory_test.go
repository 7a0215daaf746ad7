package coordinator

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/storage/memlog"
)

func TestMembersShareOneLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const large = 100 << 10 // for each of two protocols, so three members fit into three quarters of the limit
		var log bytes.Buffer
		b := memlog.New(state.Index)
		open := func(limit int) *Node {
			n, err := Open(Options{Backend: b, Shards: 4, Log: zerolog.New(zerolog.SyncWriter(&log)), Group: group.Config{
				MaxSessionTimeout: time.Hour, MaxSize: 100, MaxMemberBytes: limit, Retention: time.Hour, RetentionCheckInterval: time.Minute,
			}})
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
		n := open(1 << 20)
		defer func() { n.Close(); b.Close() }()
		ids := map[string]string{}
		// rebalance lets the only member of a group join and sync.
		rebalance := func(id string, metadata, assignment int, want error) {
			t.Helper()
			join := &kmsg.JoinGroupRequest{Group: id, MemberID: ids[id], ProtocolType: "x", SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000}
			join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "a", Metadata: make([]byte, metadata)}, {Name: "b", Metadata: make([]byte, metadata)}}
			joined := do[*kmsg.JoinGroupResponse](t, n, group.Join{JoinGroupRequest: join})
			code := joined.ErrorCode
			if code == 0 {
				ids[id] = joined.MemberID
				sync := &kmsg.SyncGroupRequest{Group: id, MemberID: ids[id], Generation: joined.Generation}
				sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: ids[id], MemberAssignment: make([]byte, assignment)}}
				code = do[*kmsg.SyncGroupResponse](t, n, group.Sync{SyncGroupRequest: sync}).ErrorCode
			}
			if got := kerr.ErrorForCode(code); !errors.Is(got, want) {
				t.Errorf("group %s: got %v, want %v", id, got, want)
			}
		}
		for i := range 3 {
			rebalance(fmt.Sprint(i), large, 1000, nil)
		}
		rebalance("new", large, 0, kerr.CoordinatorNotAvailable)
		rebalance("0", 2*large, 0, kerr.CoordinatorNotAvailable)
		rebalance("0", large, 1000, nil)
		rebalance("small", 100, 2*large, kerr.CoordinatorNotAvailable)
		rebalance("small", 100, 100, nil)
		synctest.Wait()
		if strings.Count(log.String(), "group.members.max.bytes") != 1 {
			t.Errorf("the log: %s", &log)
		}

		b = b.Crash()
		n.Close()
		n = open(1)
		for i := range 3 {
			rebalance(fmt.Sprint(i), large, 1000, nil)
		}
		rebalance("new", 1, 0, kerr.CoordinatorNotAvailable)
		time.Sleep(2 * time.Minute)
		if used := n.members.total(); used != 0 {
			t.Errorf("%d bytes are counted after all sessions have ended", used)
		}
	})
}
