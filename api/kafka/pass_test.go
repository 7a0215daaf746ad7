package kafka

import (
	"context"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupRequests returns a request of each API for one group.
func (s *passServer) groupRequests(group string) []kmsg.Request {
	fetch := fetchOf(9, s.topicID, group)
	return []kmsg.Request{
		&kmsg.FindCoordinatorRequest{CoordinatorKey: group, CoordinatorKeys: []string{group}},
		&kmsg.JoinGroupRequest{Group: group, MemberID: "m", SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 10_000, ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}},
		&kmsg.SyncGroupRequest{Group: group, MemberID: "m", ProtocolType: ptr("consumer"), Protocol: ptr("range")},
		&kmsg.HeartbeatRequest{Group: group, MemberID: "m"},
		&kmsg.LeaveGroupRequest{Group: group, MemberID: "m", Members: []kmsg.LeaveGroupRequestMember{{MemberID: "m"}}},
		&kmsg.ConsumerGroupHeartbeatRequest{Group: group, MemberID: "m", MemberEpoch: 3, RebalanceTimeoutMillis: -1},
		s.simpleCommit(group, 5), fetch,
		&kmsg.DescribeGroupsRequest{Groups: []string{group}, IncludeAuthorizedOperations: true},
		&kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}, IncludeAuthorizedOperations: true},
		&kmsg.OffsetDeleteRequest{Group: group, Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 1}}}}},
		&kmsg.DeleteGroupsRequest{Groups: []string{group}},
	}
}

// eachVersion calls try with each version of each request.
func (s *passServer) eachVersion(group string, try func(name string, v int16, req kmsg.Request)) {
	for _, req := range s.groupRequests(group) {
		a := s.srv.table[kmsg.Key(req.Key())]
		for v := a.Min; v <= a.Max; v++ {
			try(fmt.Sprintf("%s v%d", a.Key.Name(), v), v, req)
		}
	}
}

// errorCodes returns the error codes of a response that are not 0.
func errorCodes(v reflect.Value) (codes []int16) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name == "ErrorCode" && v.Field(i).Int() != 0 {
				codes = append(codes, int16(v.Field(i).Int()))
			}
			codes = append(codes, errorCodes(v.Field(i))...)
		}
	case reflect.Slice:
		for i := range v.Len() {
			codes = append(codes, errorCodes(v.Index(i))...)
		}
	}
	return codes
}

func hasCode(resp kmsg.Response, want *kerr.Error) bool {
	return slices.Contains(errorCodes(reflect.ValueOf(resp)), want.Code)
}

// TestEveryRequestPassesThrough expects exactly one request at the broker, so no rights are probed.
func TestEveryRequestPassesThrough(t *testing.T) {
	for name, o := range map[string]passOptions{
		"Kafka 4":      {versions: kafka4, authorize: true},
		"Kafka 3.9":    {versions: kafka39},
		"Kafka 2.8":    {versions: kafka28},
		"follower":     {versions: kafka4, isFollower: true},
		"only classic": {change: func(o *Options) { o.OnlyClassicGroups = true }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPassServer(t, o)
			c := s.client()
			s.eachVersion("broker", func(name string, v int16, req kmsg.Request) {
				if key := kmsg.Key(req.Key()); v == 0 && (key == kmsg.OffsetCommit || key == kmsg.OffsetFetch) {
					return // see TestOffsetsInVersion0ReachTheCoordinator
				}
				s.create("broker")
				resp := do[kmsg.Response](c, v, req)
				if seen := s.takeSeen(); len(seen) != 1 || seen[0].Key() != req.Key() {
					t.Errorf("%s: the broker got %+v", name, seen)
				}
				if hasCode(resp, kerr.NotCoordinator) || hasCode(resp, kerr.CoordinatorNotAvailable) {
					t.Errorf("%s: %+v", name, resp)
				}
			})
			if s.coordinator.count() != 0 {
				t.Errorf("the coordinator got %+v", s.coordinator.last())
			}
		})
	}
}

func TestUnknownOwnerIsRetriable(t *testing.T) {
	s := newPassServer(t, passOptions{})
	c := s.client()
	s.eachVersion("unknown", func(name string, v int16, req kmsg.Request) {
		want := kerr.NotCoordinator
		if req.Key() == kmsg.FindCoordinator.Int16() {
			want = kerr.CoordinatorNotAvailable
		}
		if req.Key() == kmsg.OffsetFetch.Int16() && v == 1 { // see TestRefusedFetchIsNotMisread
			old := s.client()
			old.send(v, req)
			old.closed()
		} else if resp := do[kmsg.Response](c, v, req); !hasCode(resp, want) {
			t.Errorf("%s: %+v", name, resp)
		}
	})
	if seen := s.takeSeen(); len(seen)+s.coordinator.count() != 0 {
		t.Errorf("the broker got %+v, and the coordinator %+v", seen, s.coordinator.last())
	}
}

// TestMoveHidesTheBrokersResponse changes the stamp while the broker handles the request.
func TestMoveHidesTheBrokersResponse(t *testing.T) {
	s := newPassServer(t, passOptions{})
	c := s.client()
	for _, req := range s.groupRequests("broker")[1:] {
		s.fake.ControlKey(req.Key(), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.fake.DropControl()
			s.owners.stamp.Add(1)
			return nil, nil, false
		})
		if resp := do[kmsg.Response](c, req.MaxVersion(), req); !hasCode(resp, kerr.NotCoordinator) {
			t.Errorf("%s: %+v", kmsg.NameForKey(req.Key()), resp)
		}
	}
}

// TestTakeRepeatsCommitsAndHeartbeats takes the group while the broker handles the request.
func TestTakeRepeatsCommitsAndHeartbeats(t *testing.T) {
	s := newPassServer(t, passOptions{})
	c := s.client()
	for i, req := range []kmsg.Request{s.simpleCommit("broker", 7), &kmsg.HeartbeatRequest{Group: "broker", MemberID: "m"}} {
		s.owners.isTaken.Store(false)
		s.fake.ControlKey(req.Key(), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.fake.DropControl()
			s.owners.isTaken.Store(true)
			return nil, nil, false
		})
		if resp := do[kmsg.Response](c, req.MaxVersion(), req); hasCode(resp, kerr.NotCoordinator) || s.coordinator.count() != i+1 {
			t.Errorf("%s: %+v, and the coordinator got %d requests", kmsg.NameForKey(req.Key()), resp, s.coordinator.count())
		}
	}
}

// TestConsumerOfALostKcoordJoinsAgain has a broker at which the classic members of the group have joined first.
func TestConsumerOfALostKcoordJoinsAgain(t *testing.T) {
	s := newPassServer(t, passOptions{})
	s.create("broker")
	s.fake.ControlKey(kmsg.ConsumerGroupHeartbeat.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.fake.KeepControl()
		return &kmsg.ConsumerGroupHeartbeatResponse{
			Version: r.GetVersion(), ErrorCode: kerr.GroupIDNotFound.Code, ErrorMessage: new("Group broker is not a consumer group."),
		}, nil, true
	})
	for epoch, want := range map[int32]*kerr.Error{0: kerr.GroupIDNotFound, 3: kerr.UnknownMemberID} {
		req := &kmsg.ConsumerGroupHeartbeatRequest{Group: "broker", MemberID: "m", MemberEpoch: epoch, RebalanceTimeoutMillis: -1}
		if resp := do[kmsg.Response](s.client(), 1, req); !hasCode(resp, want) {
			t.Errorf("epoch %d: %+v", epoch, resp)
		}
	}
}

// TestOffsetsInAllVersions commits and fetches in each pair of versions.
func TestOffsetsInAllVersions(t *testing.T) {
	for _, versions := range []versionRanges{kafka4, kafka39, kafka28} {
		s := newPassServer(t, passOptions{versions: versions})
		c := s.client()
		for commit := range int16(11) {
			offset := 100 + int64(commit)
			req := s.simpleCommit("broker", offset)
			req.Topics = append(req.Topics, topicOf("missing", [16]byte{1}, 0))
			got := do[*kmsg.OffsetCommitResponse](c, commit, req).Topics
			i := slices.IndexFunc(got, func(t kmsg.OffsetCommitResponseTopic) bool { return t.Topic == "t" || t.TopicID == s.topicID })
			if len(got) != 2 || i < 0 || got[i].Partitions[0].ErrorCode != 0 || commit == 10 && got[1-i].Partitions[0].ErrorCode != kerr.UnknownTopicID.Code {
				t.Fatalf("%v, commit v%d: %+v", versions, commit, got)
			}
			for fetch := range int16(11) {
				resp := do[*kmsg.OffsetFetchResponse](c, fetch, fetchOf(fetch, s.topicID, "broker"))
				if fetch < 8 && resp.Topics[0].Partitions[0].Offset != offset || fetch >= 8 && resp.Groups[0].Topics[0].Partitions[0].Offset != offset {
					t.Errorf("%v, commit v%d, fetch v%d: %+v", versions, commit, fetch, resp)
				}
				if isTranslated := fetch > versions[kmsg.OffsetFetch][1]; fetch == 10 && (resp.Groups[0].Topics[0].TopicID != s.topicID || isTranslated && !hasCode(resp, kerr.UnknownTopicID)) {
					t.Errorf("%v, topic ids: %+v", versions, resp)
				}
			}
		}
		all := do[*kmsg.OffsetFetchResponse](c, 10, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "broker", MemberEpoch: -1}}})
		if got := all.Groups[0].Topics; len(got) != 1 || got[0].TopicID != s.topicID {
			t.Errorf("%v, all offsets: %+v", versions, got)
		}
	}
}

func TestOffsetsInVersion0ReachTheCoordinator(t *testing.T) {
	s := newPassServer(t, passOptions{versions: kafka4, isGateway: true})
	for node := range int32(3) {
		c, offset := s.clientAt(s.gateway.Addr(node).String()), 10+int64(node)
		do[kmsg.Response](c, 0, s.simpleCommit("broker", offset))
		got := do[*kmsg.OffsetFetchResponse](c, 0, fetchOf(0, s.topicID, "broker")).Topics[0].Partitions
		if got[0].Offset != offset || got[1].ErrorCode != kerr.UnknownTopicOrPartition.Code {
			t.Errorf("at the port of broker %d: %+v", node, got)
		}
	}
}

func TestVersion0NeedsTheClientsRights(t *testing.T) {
	s := newTestServer(t, replyOK, func(o *Options) { o.Node = testNode{&namedOwners{}, o.Node} }) // using its account would panic
	commit := commitOf(topicOf("t", s.topic("t"), 0))
	commit.Group = "broker"
	c := s.clientWith(allowing("t"))
	for _, req := range []kmsg.Request{commit, fetchOf(0, [16]byte{}, "broker")} {
		if resp := do[kmsg.Response](c, 0, req); !hasCode(resp, kerr.GroupAuthorizationFailed) {
			t.Errorf("%+v", resp)
		}
	}
}

func TestBatchesAreSplitByOwner(t *testing.T) {
	s := newPassServer(t, passOptions{versions: kafka39})
	s.create("broker")
	c, ids := s.client(), []string{"a", "broker", "unknown", "broker-denied", "b", "broker-gone"}
	expect := func(got []string, want string) {
		t.Helper()
		if strings.Join(got, " ") != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
	var got []string
	for _, g := range do[*kmsg.OffsetFetchResponse](c, 8, fetchOf(8, s.topicID, "a", "broker", "unknown", "broker")).Groups {
		got = append(got, fmt.Sprint(g.Group, ":", g.ErrorCode))
		if len(g.Topics) > 0 {
			got = append(got, fmt.Sprint(g.Topics[0].Partitions[0].Offset))
		}
	}
	expect(got, "a:0 7 broker:0 5 unknown:16 broker:0 5")

	s.answer(kmsg.DescribeGroups, func(req kmsg.Request) kmsg.Response {
		expect(req.(*kmsg.DescribeGroupsRequest).Groups, "broker broker-denied broker-gone")
		return &kmsg.DescribeGroupsResponse{ThrottleMillis: 42, Groups: []kmsg.DescribeGroupsResponseGroup{
			{Group: "broker-denied", ErrorCode: 30}, {Group: "broker", State: "Stable"}, {Group: "broker-gone", State: "Dead"},
		}}
	})
	described := do[*kmsg.DescribeGroupsResponse](c, 6, &kmsg.DescribeGroupsRequest{Groups: ids})
	got = []string{fmt.Sprint(described.ThrottleMillis)}
	for _, g := range described.Groups {
		got = append(got, fmt.Sprint(g.Group, ":", g.ErrorCode))
	}
	expect(got, "42 broker-denied:30 a:0 broker:0 unknown:16 b:0 broker-gone:69")

	s.answer(kmsg.DeleteGroups, func(kmsg.Request) kmsg.Response {
		return &kmsg.DeleteGroupsResponse{Groups: []kmsg.DeleteGroupsResponseGroup{{Group: "broker"}, {Group: "broker-gone", ErrorCode: 69}, {Group: "broker-denied", ErrorCode: 30}}}
	})
	deleted := do[*kmsg.DeleteGroupsResponse](c, 3, &kmsg.DeleteGroupsRequest{Groups: ids})
	got = []string{fmt.Sprint(deleted.ThrottleMillis)}
	for _, g := range deleted.Groups {
		got = append(got, fmt.Sprint(g.Group, ":", g.ErrorCode))
	}
	expect(got, "0 a:0 broker:0 unknown:16 b:0 broker-gone:69 broker-denied:30")
}

func TestPipelinedRequestsOfBothOwnersKeepTheirOrder(t *testing.T) {
	s := newPassServer(t, passOptions{})
	c := s.client()
	var sent []kmsg.Request
	for i := range int64(20) {
		sent = append(sent, s.simpleCommit("broker", i), s.simpleCommit("a", i), kmsg.NewPtrMetadataRequest(), s.simpleCommit("unknown", i), fetchOf(8, s.topicID, "broker"))
	}
	for _, req := range sent {
		c.send(8, req)
	}
	for i, req := range sent {
		if resp, ok := recv[kmsg.Response](c, int32(i+1), req).(*kmsg.OffsetFetchResponse); ok && resp.Groups[0].Topics[0].Partitions[0].Offset != int64(i/5) {
			t.Fatalf("request %d: %+v", i, resp)
		}
	}
}

// park makes the broker keep a client's JoinGroup.
func (s *passServer) park(c *client) (req kmsg.Request) {
	arrived := make(chan struct{})
	s.fake.ControlKey(kmsg.JoinGroup.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		close(arrived)
		return nil, nil, true
	})
	req = joinOf("broker")
	c.send(9, req)
	<-arrived
	return req
}

func TestShutdownAnswersJoinThatTheBrokerHasParked(t *testing.T) {
	s := newPassServer(t, passOptions{})
	c := s.client()
	req := s.park(c)
	if err := s.srv.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	if resp := recv[kmsg.Response](c, 1, req); !hasCode(resp, kerr.NotCoordinator) {
		t.Errorf("%+v", resp)
	}
}

func TestLostBrokerEndsParkedJoin(t *testing.T) {
	s := newPassServer(t, passOptions{})
	c := s.client()
	s.fake.ControlKey(kmsg.JoinGroup.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, net.ErrClosed, true })
	if resp := do[kmsg.Response](c, 9, joinOf("broker")); !hasCode(resp, kerr.NotCoordinator) {
		t.Errorf("%+v", resp)
	}
	c.closed()
}

func TestFindCoordinatorNamesThePortOfTheBroker(t *testing.T) {
	keys := []string{"a", "broker-1", "unknown", "broker-2", "broker-3", "broker-4"}
	for _, o := range []passOptions{{}, {isFollower: true}, {isGateway: true}, {isGateway: true, isFollower: true}, {isGateway: true, versions: kafka28}} {
		s := newPassServer(t, o)
		for typ := range int8(2) {
			found := do[*kmsg.FindCoordinatorResponse](s.client(), 6, &kmsg.FindCoordinatorRequest{CoordinatorType: typ, CoordinatorKeys: keys}).Coordinators
			if (found[0].Host == "leader") != o.isFollower || found[2].ErrorCode != kerr.CoordinatorNotAvailable.Code {
				t.Errorf("%+v: %+v", o, found)
			}
			for i, f := range found {
				node, want := s.fake.CoordinatorFor(keys[i]), s.addr
				if o.isGateway {
					want = s.gateway.Addr(node).String()
				}
				if got := net.JoinHostPort(f.Host, strconv.Itoa(int(f.Port))); strings.HasPrefix(keys[i], "broker") && (f.Key != keys[i] || f.NodeID != node || got != want) {
					t.Errorf("%+v: got %+v, want broker %d at %s", o, f, node, want)
				}
			}
		}
	}
}

// TestListingsNameEachGroupOnce lets the brokers have a copy of kcoord's group a, and of a deleted one.
func TestListingsNameEachGroupOnce(t *testing.T) {
	for _, o := range []passOptions{{}, {versions: kafka28}, {isGateway: true}, {isGateway: true, isFollower: true}} {
		s := newPassServer(t, o)
		for _, group := range []string{"a", "deleted", "broker-1", "broker-2", "broker-3"} {
			s.create(group)
		}
		ports, want := []string{s.addr}, []string{"a", "b", "broker-1", "broker-2", "broker-3"}
		if o.isGateway {
			ports = []string{s.gateway.Addr(0).String(), s.gateway.Addr(1).String(), s.gateway.Addr(2).String()}
		}
		if o.isFollower {
			want = want[2:] // the client asks the leader too
		}
		var got []string
		for _, port := range ports {
			for _, g := range do[*kmsg.ListGroupsResponse](s.clientAt(port), 5, &kmsg.ListGroupsRequest{TypesFilter: []string{"classic"}}).Groups {
				got = append(got, g.Group)
			}
			for _, g := range do[*kmsg.ListGroupsResponse](s.clientAt(port), 5, &kmsg.ListGroupsRequest{TypesFilter: []string{"share"}}).Groups {
				if strings.HasPrefix(g.Group, "broker") {
					t.Errorf("%+v: the filter lets %s through", o, g.Group)
				}
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%+v: got %v, want %v", o, got, want)
		}
	}
}

func TestListingsOfTransactionsAreMerged(t *testing.T) {
	s := newPassServer(t, passOptions{versions: kafka39})
	list := func(code int16) *kmsg.ListTransactionsResponse {
		s.answer(kmsg.ListTransactions, func(kmsg.Request) kmsg.Response {
			return &kmsg.ListTransactionsResponse{ErrorCode: code, TransactionStates: []kmsg.ListTransactionsResponseTransactionState{
				{TransactionalID: "taken-1"}, {TransactionalID: "broker-1"}, {TransactionalID: "broker-2"},
			}}
		})
		return do[*kmsg.ListTransactionsResponse](s.client(), 2, &kmsg.ListTransactionsRequest{DurationFilterMillis: -1, TransactionalIDPattern: ptr(".*1")})
	}
	if got := list(0).TransactionStates; len(got) != 4 || got[3].TransactionalID != "broker-1" {
		t.Errorf("want kcoord's three and broker-1: %+v", got)
	}
	if got := list(kerr.CoordinatorLoadInProgress.Code); !hasCode(got, kerr.CoordinatorLoadInProgress) {
		t.Errorf("an incomplete listing has no error: %+v", got)
	}
}

// A group that stays with the broker gets its guard before the broker creates it.
func TestJoinIsAnnouncedBeforeItIsForwarded(t *testing.T) {
	s := newPassServer(t, passOptions{})
	do[kmsg.Response](s.client(), 5, &kmsg.DescribeGroupsRequest{Groups: []string{"broker"}})
	if s.owners.creating.Load() != 0 {
		t.Error("a DescribeGroups may create a group")
	}
	s.answer(kmsg.JoinGroup, func(kmsg.Request) kmsg.Response {
		if s.owners.creating.Load() == 0 {
			t.Error("the shard does not know that the request may create the group")
		}
		return &kmsg.JoinGroupResponse{ErrorCode: kerr.MemberIDRequired.Code}
	})
	if resp := do[kmsg.Response](s.client(), 5, &kmsg.JoinGroupRequest{Group: "broker"}); !hasCode(resp, kerr.MemberIDRequired) {
		t.Errorf("the response is not the broker's: %+v", resp)
	}
}

// A guarded group that needs a cure keeps consumers away from the broker's offsets, but not tools.
func TestRefusedGroupOfTheBrokerIsNotForwarded(t *testing.T) {
	s := newPassServer(t, passOptions{change: func(o *Options) { o.fetchWait = 1 }})
	commit := &kmsg.OffsetCommitRequest{Group: "broker-refused", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)},
	}}
	if resp := do[kmsg.Response](s.client(), 8, commit); !hasCode(resp, kerr.UnknownMemberID) {
		t.Errorf("a plain commit gets %+v", resp)
	}
	asked := kmsg.OffsetFetchRequestGroup{Group: "broker-refused", Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}}}
	for _, groups := range [][]kmsg.OffsetFetchRequestGroup{{asked}, {asked, {Group: "broker"}}} {
		code := do[*kmsg.OffsetFetchResponse](s.client(), 8, &kmsg.OffsetFetchRequest{Groups: groups}).Groups[0].ErrorCode
		if waits := code == kerr.CoordinatorLoadInProgress.Code; waits != (len(groups) == 1) {
			t.Errorf("a request for %d groups gets the code %d", len(groups), code)
		}
	}
}
