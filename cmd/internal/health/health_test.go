package health

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// follower is node 2 of a healthy quorum of two. The tests of kcoord status cover the rules for the other calls.
type follower struct {
	grpc.ClientConnInterface
	calls *int
	// handsOver means that the leader resigns during the first reading.
	handsOver bool
	// isElecting means that the quorum gets its leader during the first reading.
	isElecting bool
}

func (f follower) Invoke(_ context.Context, _ string, _, resp any, _ ...grpc.CallOption) error {
	switch resp := resp.(type) {
	case *adminpb.DescribeNodeResponse:
		if *f.calls++; f.isElecting && *f.calls == 1 {
			resp.Condition = &adminpb.NodeCondition{Problem: NoLeader}
			return nil
		}
		return prototext.Unmarshal([]byte(`condition {node_id: 2}`), resp)
	case *adminpb.DescribeQuorumResponse:
		if f.handsOver && *f.calls == 1 {
			resp.LeaderId = -1
			return nil
		}
		return prototext.Unmarshal([]byte(`leader_id: 1 voters {node_id: 1} voters {node_id: 2}`), resp)
	}
	return nil
}

func TestOtherNodes(t *testing.T) {
	for answer, want := range map[string]string{
		``:                                  "true []",
		`problem: "full" problem_ms: 14000`: "true []",
		`problem: "full" problem_ms: 15000`: "false [The readiness check of node 1 says: full.]",
		`path_faults {text: "Lost"}`:        "false [Lost.]",
		`path_unknown: "Just started"`:      "false [the path of clients]",
		`not_verified: "Far"`:               "true [Far.]",
		`node_id: 1 problem: "closed" problem_ms: 15000 failed_checks {text: "closed"}`: "false [A check of node 1 fails: closed.]",
		`refuses`: "true [The path of clients to node 1 is not verified: that node has not answered.]",
		`hangs`:   "false [node 1]",
	} {
		r := Reader{API: cli.NewAPI(follower{calls: new(int)}), SkipsLists: true}
		r.AskNode = func(context.Context, string) (*adminpb.NodeCondition, error) {
			if code, fails := map[string]codes.Code{"refuses": codes.Unavailable, "hangs": codes.DeadlineExceeded}[answer]; fails {
				return nil, grpcstatus.Error(code, answer)
			}
			c := &adminpb.NodeCondition{}
			return c, prototext.Unmarshal([]byte(answer), c)
		}
		s, err := r.Read(t.Context())
		texts := s.GetNotVerified()
		for _, p := range s.GetAttention() {
			texts = append(texts, p.GetText())
		}
		for _, u := range s.GetUnknown() {
			texts = append(texts, strings.Join(u.GetParts(), ","))
		}
		if got := fmt.Sprint(IsHealthy(s), texts); got != want || err != nil {
			t.Errorf("%s: got %s, want %s (%v)", answer, got, want, err)
		}
	}
}

func TestGoneObserverNeedsAttention(t *testing.T) {
	quorum := &adminpb.DescribeQuorumResponse{LeaderId: 1, Observers: []*adminpb.QuorumMember{
		{NodeId: 4, SilentMs: -1, Gone: true, BrokerId: new(int32(7))}, {NodeId: 5},
	}}
	const want = "Node 4 does not respond to the leader (it is the sidecar of broker 7): start it, or run kcoord quorum remove 4 if it is retired."
	if got := quorumProblems(quorum); len(got) != 1 || got[0].GetText() != want {
		t.Errorf("got %v", got)
	}
}

func TestHandoverRaisesNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := Reader{API: cli.NewAPI(follower{calls: new(int), handsOver: true}), SkipsLists: true}.Read(t.Context())
		if !IsHealthy(s) {
			t.Errorf("%v, %v", s, err)
		}
	})
}

func TestStatusDoesNotSpanAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := Reader{API: cli.NewAPI(follower{calls: new(int), isElecting: true}), SkipsLists: true}.Read(t.Context())
		if !IsHealthy(s) {
			t.Errorf("%v, %v", s, err)
		}
	})
}

func TestRecentDropsAStatusWithAnotherProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls int
		var problem string
		r := Recent{Reader: Reader{API: cli.NewAPI(follower{calls: &calls}), SkipsLists: true}, MinReuse: time.Hour, Problem: func() string { return problem }}
		r.GetOrPrevious(t.Context())
		r.GetOrPrevious(t.Context())
		problem = NoLeader
		r.GetOrPrevious(t.Context())
		if calls != 2 {
			t.Errorf("%d readings, want one before the problem and one after it", calls)
		}
	})
}

func TestRecentSharesAStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls int
		r := Recent{Reader: Reader{API: cli.NewAPI(follower{calls: &calls}), SkipsLists: true}, MinReuse: 10 * time.Second}
		for range 25 {
			if r.GetOrPrevious(t.Context()) == nil {
				t.Fatal("there is no status")
			}
			time.Sleep(time.Second)
		}
		if calls != 3 {
			t.Errorf("%d readings in 25 seconds", calls)
		}
	})
}

// The server returns its previous list of the broker's groups while the next one is not ready.
func TestSurveyIsRepeatedAfterAFailedList(t *testing.T) {
	failed := &adminpb.SurveyGroupsResponse{BrokerUnknown: "connection refused"}
	if first, later := isWorthRepeating(failed, 0), isWorthRepeating(failed, restartPatience); !first || later {
		t.Errorf("repeats at first: %t, later: %t", first, later)
	}
}
