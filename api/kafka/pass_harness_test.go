package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// namedOwners gives the broker the names that begin with "broker". Those that begin with "unknown" have no owner.
type namedOwners struct {
	*recordingCoordinator
	stamp    atomic.Uint64
	isTaken  atomic.Bool // kcoord has taken the broker's names
	account  cluster.Brokers
	creating atomic.Int64 // counts the questions with MayCreate
	batches  chan int     // gets the number of questions in each call of Owners; may be nil
}

func (*namedOwners) Has(entity.Name) bool       { return false }
func (o *namedOwners) Cluster() cluster.Brokers { return o.account }

func (*namedOwners) VerifyTopics([]group.Fetch) group.VerifiedTopics { return nil }

// fakeAccount sends requests to the coordinators of kfake.
type fakeAccount struct {
	cluster.Brokers
	s *passServer
}

func (a fakeAccount) Coordinator(_ context.Context, name entity.Name, req kmsg.Request) (kmsg.Response, error) {
	return do[kmsg.Response](a.s.coordinatorOf(name.ID), req.GetVersion(), req), nil
}

func (o *namedOwners) Owners(_ context.Context, questions []ownership.Question) (answers []ownership.Answer) {
	if o.batches != nil {
		o.batches <- len(questions)
		if len(questions) > ownership.QuestionsAtOnce {
			time.Sleep(call.RenewOwnersAfter) // so many names take a while
		}
	}
	for _, q := range questions {
		if q.MayCreate {
			o.creating.Add(1)
		}
		a := ownership.Answer{Owner: ownership.Kcoord}
		if strings.HasPrefix(q.ID, "broker") && !o.isTaken.Load() {
			a = ownership.Answer{Owner: ownership.Broker, Stamp: ownership.Stamp(o.stamp.Load())}
			if use := q.Offsets; q.ID == "broker-refused" && use != nil && use.Topics[0].Name == "t" {
				a = ownership.Answer{Refusal: map[bool]int16{true: kerr.UnknownMemberID.Code, false: kerr.CoordinatorLoadInProgress.Code}[use.IsCommit]}
			}
		} else if strings.HasPrefix(q.ID, "unknown") {
			a = ownership.Answer{}
		}
		answers = append(answers, a)
	}
	return answers
}

// ownersLeader is a leader that asks a coordinator for the owners. A relayed request would panic.
type ownersLeader struct {
	baseLeader
	owners Coordinator
}

func (l ownersLeader) Owners(ctx context.Context, questions []ownership.Question) []ownership.Answer {
	return l.owners.Owners(ctx, questions)
}

// versionRanges contains the first and last version of some APIs.
type versionRanges map[kmsg.Key][2]int16

var (
	kafka4  = versionRanges{kmsg.OffsetCommit: {2, 10}, kmsg.OffsetFetch: {1, 10}, kmsg.JoinGroup: {2, 9}}
	kafka39 = versionRanges{
		kmsg.OffsetCommit: {0, 9}, kmsg.OffsetFetch: {0, 9}, kmsg.DescribeGroups: {0, 5}, kmsg.DeleteGroups: {0, 2},
		kmsg.ListTransactions: {0, 1}, kmsg.ConsumerGroupHeartbeat: {0, 0}, kmsg.ConsumerGroupDescribe: {0, 0},
	}
	kafka28 = versionRanges{
		kmsg.OffsetCommit: {0, 8}, kmsg.OffsetFetch: {0, 7}, kmsg.DescribeGroups: {0, 5}, kmsg.DeleteGroups: {0, 2},
		kmsg.FindCoordinator: {0, 3}, kmsg.ListGroups: {0, 4}, kmsg.JoinGroup: {0, 7}, kmsg.LeaveGroup: {0, 4},
	}
)

// passServer is a server in front of kfake, which has the topic t.
type passServer struct {
	*testServer
	owners  *namedOwners
	fake    *kfake.Cluster
	gateway *proxy.Gateway
	topicID [16]byte

	mu   sync.Mutex
	seen []kmsg.Request // the broker's requests, except ApiVersions and Metadata
}

type passOptions struct {
	versions   versionRanges
	features   []kmsg.ApiVersionsResponseFinalizedFeature
	isGateway  bool // in front of three brokers
	isFollower bool
	authorize  bool
	change     func(*Options)

	isItsOwnLeader bool // Metadata gives the server's own address for the leader
}

func newPassServer(t *testing.T, po passOptions) *passServer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &passServer{testServer: &testServer{t: t, coordinator: newRecordingCoordinator(replyOK), addr: l.Addr().String()}}
	s.owners = &namedOwners{recordingCoordinator: s.coordinator, account: fakeAccount{s: s}}
	brokers := 1
	if po.isGateway {
		brokers = 3
	}
	if s.fake, err = kfake.NewCluster(kfake.NumBrokers(brokers), kfake.SeedTopics(2, "t")); err != nil {
		t.Fatal(err)
	}
	s.topicID = s.fake.TopicInfo("t").TopicID
	s.limitVersions(po.versions, po.features)
	uo := upstream.Options{Addr: s.fake.ListenAddrs()[0], Log: zerolog.Nop()}
	if po.isGateway {
		ports := proxy.Ports{Nodes: map[int32]proxy.Address{0: {Host: "127.0.0.1"}, 1: {Host: "127.0.0.1"}, 2: {Host: "127.0.0.1"}}}
		if s.gateway, err = proxy.OpenGateway(ports, proxy.Ports{}, zerolog.Nop()); err != nil {
			t.Fatal(err)
		}
		uo.Addr, uo.Seeds = "", s.fake.ListenAddrs()
	}
	s.up = upstream.Open(uo)
	<-s.up.Ready()
	o := Options{Node: testNode{s.owners, threeTransactions{}}, OffsetsPartitions: 50, Upstream: s.up, Log: zerolog.Nop()}
	if po.isFollower {
		q := &fakeQuorum{}
		q.role.Store(&Role{Leader: ownersLeader{owners: s.owners}})
		o.Quorum = q
		if po.isItsOwnLeader {
			o.Quorum = leaderAt{q, l.Addr().(*net.TCPAddr)}
		}
	}
	if po.change != nil {
		po.change(&o)
	}
	s.srv = New(o)
	served := make(chan error, 1)
	listener := &Listener{Gateway: s.gateway, Authorize: po.authorize}
	go func() { served <- s.srv.Serve(l, listener) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		s.srv.Shutdown(ctx)
		if err := <-served; !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
		s.up.Close()
		s.fake.Close()
	})
	return s
}

// limitVersions makes the broker announce and accept only some versions, and records its requests.
func (s *passServer) limitVersions(ranges versionRanges, features []kmsg.ApiVersionsResponseFinalizedFeature) {
	direct := s.clientAt(s.fake.ListenAddrs()[0])
	keys := do[*kmsg.ApiVersionsResponse](direct, 0, kmsg.NewPtrApiVersionsRequest()).ApiKeys
	for i, k := range keys {
		if r, ok := ranges[kmsg.Key(k.ApiKey)]; ok {
			keys[i].MinVersion, keys[i].MaxVersion = r[0], r[1]
		}
	}
	s.fake.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		s.fake.KeepControl()
		key, v := kmsg.Key(req.Key()), req.GetVersion()
		switch r, ok := ranges[key]; {
		case key == kmsg.ApiVersions:
			return &kmsg.ApiVersionsResponse{Version: v, ApiKeys: keys, FinalizedFeaturesEpoch: -1, FinalizedFeatures: features}, nil, true
		case ok && (v < r[0] || v > r[1]):
			return nil, fmt.Errorf("version %d of %s", v, key.Name()), true
		case key != kmsg.Metadata:
			s.mu.Lock()
			defer s.mu.Unlock()
			s.seen = append(s.seen, req)
		}
		return nil, nil, false
	})
}

// takeSeen returns the broker's requests since the previous call.
func (s *passServer) takeSeen() (seen []kmsg.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen, s.seen = s.seen, nil
	return seen
}

func (s *passServer) clientAt(addr string) *client {
	return (&testServer{t: s.t, addr: addr}).client()
}

func (s *passServer) coordinatorOf(group string) *client {
	return s.clientAt(s.fake.ListenAddrs()[s.fake.CoordinatorFor(group)])
}

// answer makes the broker answer its next request of an API.
func (s *passServer) answer(key kmsg.Key, respond func(req kmsg.Request) kmsg.Response) {
	s.fake.ControlKey(key.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := respond(req)
		resp.SetVersion(req.GetVersion())
		return resp, nil, true
	})
}

// simpleCommit returns a commit without a member for partition 0 of t.
func (s *passServer) simpleCommit(group string, offset int64) *kmsg.OffsetCommitRequest {
	req := commitOf(topicOf("t", s.topicID, 0))
	req.Group, req.MemberID, req.Generation, req.RetentionTimeMillis = group, "", -1, -1
	req.Topics[0].Partitions[0].Offset = offset
	return req
}

// create commits offset 5 for a group at its broker.
func (s *passServer) create(group string) {
	s.t.Helper()
	if code := do[*kmsg.OffsetCommitResponse](s.coordinatorOf(group), 8, s.simpleCommit(group, 5)).Topics[0].Partitions[0].ErrorCode; code != 0 {
		s.t.Fatalf("commit of %s: %d", group, code)
	}
	s.takeSeen()
}

// leaderAt is a quorum whose leader clients can reach.
type leaderAt struct {
	*fakeQuorum
	address *net.TCPAddr
}

func (q leaderAt) Leader() (Peer, bool) {
	return Peer{Node: 2, Broker: -1, Address: proxy.Address{Host: q.address.IP.String(), Port: q.address.Port}}, true
}
