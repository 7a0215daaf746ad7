package kafka

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/peer/nodekey"
)

// blindOwners has an account that may describe no name. It knows only the names that clients have found or claimed.
type blindOwners struct {
	*recordingCoordinator
	mu     sync.Mutex
	known  map[entity.Name]ownership.Answer
	askers []string
}

func (*blindOwners) Has(entity.Name) bool { return false }

func (o *blindOwners) Owners(_ context.Context, questions []ownership.Question) (answers []ownership.Answer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, q := range questions {
		a := o.known[q.Name]
		switch {
		case q.Recheck:
			a = ownership.Answer{}
		case a.Owner == ownership.Broker:
		case q.Claim:
			a = ownership.Answer{Owner: ownership.Broker, IsClaimed: true}
		case q.Found != ownership.Nobody:
			a.Owner = q.Found
		}
		if q.Asker != "" {
			o.askers = append(o.askers, q.Asker)
		}
		a.IsHidden = true
		o.known[q.Name], answers = a, append(answers, a)
	}
	return answers
}

func (o *blindOwners) ownerOf(group string) ownership.Owner {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.known[entity.Name{ID: group}].Owner
}

func newBlindServer(t *testing.T, po passOptions) (*passServer, *blindOwners) {
	owners := &blindOwners{recordingCoordinator: newRecordingCoordinator(replyOK), known: map[entity.Name]ownership.Answer{}}
	po.change = func(o *Options) {
		o.Node = testNode{owners, o.Node}
		if po.isFollower {
			o.Quorum.(*fakeQuorum).role.Store(&Role{Leader: ownersLeader{owners: owners}})
		}
	}
	return newPassServer(t, po), owners
}

func TestHiddenGroupsAreLookedUpByTheirClients(t *testing.T) {
	for _, isFollower := range []bool{false, true} {
		s, owners := newBlindServer(t, passOptions{versions: kafka4, isFollower: isFollower})
		for group, version := range map[string]int16{"old-client": 0, "client": 7} {
			s.create(group)
			resp := do[*kmsg.OffsetFetchResponse](s.client(), version, fetchOf(version, s.topicID, group))
			if got := resp.Topics[0].Partitions[0].Offset; got != 5 {
				t.Errorf("follower %t, %s: offset %d", isFollower, group, got)
			}
		}
		found := do[*kmsg.FindCoordinatorResponse](s.client(), 3, &kmsg.FindCoordinatorRequest{CoordinatorKey: "new"})
		if found.ErrorCode != 0 || (found.Host == "leader") != isFollower || owners.ownerOf("new") != ownership.Kcoord {
			t.Errorf("follower %t, a new group: %+v", isFollower, found)
		}
	}
}

func TestFollowerReusesItsConnectionsForHiddenGroups(t *testing.T) {
	s, owners := newBlindServer(t, passOptions{isGateway: true, isFollower: true})
	var connections atomic.Int32
	s.fake.ControlKey(kmsg.ApiVersions.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.fake.KeepControl()
		if r.(*kmsg.ApiVersionsRequest).ClientSoftwareName == "kgo" {
			connections.Add(1)
		}
		return nil, nil, false
	})
	for i := range 10 {
		group := fmt.Sprint("new-", i)
		c := s.clientAt(s.gateway.Addr(s.fake.CoordinatorFor(group)).String())
		do[kmsg.Response](c, 3, &kmsg.FindCoordinatorRequest{CoordinatorKey: group})
		if got := owners.ownerOf(group); got != ownership.Kcoord {
			t.Errorf("%s belongs to %s", group, got)
		}
	}
	if got := connections.Load(); got == 0 || got >= 10 {
		t.Errorf("%d connections for 10 look-ups", got)
	}
}

// TestClientOfAHiddenGroupIsSentToItsBroker follows a client that begins at a broker which is not the coordinator.
func TestClientOfAHiddenGroupIsSentToItsBroker(t *testing.T) {
	s, owners := newBlindServer(t, passOptions{isGateway: true, isFollower: true})
	node := s.fake.CoordinatorFor("new")
	elsewhere := s.clientAt(s.gateway.Addr((node + 1) % 3).String())
	find := func() *kmsg.FindCoordinatorResponse {
		return do[*kmsg.FindCoordinatorResponse](elsewhere, 3, &kmsg.FindCoordinatorRequest{CoordinatorKey: "new"})
	}
	resp := do[kmsg.Response](elsewhere, 8, s.simpleCommit("new", 1))
	if !hasCode(resp, kerr.NotCoordinator) || owners.ownerOf("new") != ownership.Nobody {
		t.Errorf("a commit at another broker: %+v", resp)
	}
	found := find()
	if found.ErrorCode != 0 || found.NodeID != node {
		t.Fatalf("got %+v, want broker %d", found, node)
	}
	resp = do[kmsg.Response](s.clientAt(s.gateway.Addr(node).String()), 8, s.simpleCommit("new", 1))
	if !hasCode(resp, kerr.NotCoordinator) {
		t.Errorf("a commit at the follower: %+v", resp)
	}
	found = find()
	if found.Host != "leader" {
		t.Errorf("got %+v, want the leader", found)
	}
}

// TestDeposedCoordinatorMakesNoHiddenGroupNew lets the other brokers report that the group's coordinator is fenced.
func TestDeposedCoordinatorMakesNoHiddenGroupNew(t *testing.T) {
	s, owners := newBlindServer(t, passOptions{isGateway: true})
	node := s.fake.CoordinatorFor("young")
	c := s.clientAt(s.gateway.Addr(node).String())
	all := do[*kmsg.MetadataResponse](s.coordinatorOf("young"), 4, &kmsg.MetadataRequest{})
	var isDeposed atomic.Bool
	s.fake.ControlKey(kmsg.Metadata.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.fake.KeepControl()
		topics := r.(*kmsg.MetadataRequest).Topics
		if len(topics) != 1 || topics[0].Topic == nil || *topics[0].Topic != "__consumer_offsets" {
			return nil, nil, false
		}
		resp := &kmsg.MetadataResponse{Version: r.GetVersion(), ClusterID: all.ClusterID, Brokers: slices.Clone(all.Brokers)}
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: topics[0].Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		if isDeposed.Load() && s.fake.CurrentNode() != node {
			resp.Brokers = slices.DeleteFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == node })
		}
		return resp, nil, true
	})
	for _, want := range []ownership.Owner{ownership.Nobody, ownership.Kcoord} {
		isDeposed.Store(want == ownership.Nobody)
		resp := do[kmsg.Response](c, 7, fetchOf(7, s.topicID, "young"))
		if got := owners.ownerOf("young"); got != want || hasCode(resp, kerr.NotCoordinator) != isDeposed.Load() {
			t.Errorf("the group belongs to %s, want %s: %+v", got, want, resp)
		}
	}
}

func TestOnlyAcceptedMembersAreNoted(t *testing.T) {
	s, owners := newBlindServer(t, passOptions{})
	s.create("g")
	c := s.client()
	for _, code := range []int16{kerr.GroupAuthorizationFailed.Code, kerr.UnknownMemberID.Code, kerr.NotCoordinator.Code} {
		s.answer(kmsg.Heartbeat, func(kmsg.Request) kmsg.Response { return &kmsg.HeartbeatResponse{ErrorCode: code} })
		do[kmsg.Response](c, 4, &kmsg.HeartbeatRequest{Group: "g", MemberID: "refused"})
	}
	s.answer(kmsg.OffsetCommit, func(kmsg.Request) kmsg.Response { return &kmsg.OffsetCommitResponse{} })
	do[kmsg.Response](c, 8, &kmsg.OffsetCommitRequest{Group: "g", MemberID: "without-partitions"})
	s.answer(kmsg.Heartbeat, func(kmsg.Request) kmsg.Response { return &kmsg.HeartbeatResponse{} })
	do[kmsg.Response](c, 4, &kmsg.HeartbeatRequest{Group: "g", MemberID: "accepted"})
	owners.mu.Lock()
	defer owners.mu.Unlock()
	if !slices.Equal(owners.askers, []string{"accepted"}) {
		t.Errorf("noted %q", owners.askers)
	}
}

func TestRefusedJoinClaimsNothing(t *testing.T) {
	for name, c := range map[string]struct {
		trial, join *kerr.Error
		want        ownership.Owner
	}{
		"denied":  {kerr.TopicAuthorizationFailed, nil, ownership.Kcoord},
		"invalid": {kerr.GroupIDNotFound, kerr.InvalidRequest, ownership.Kcoord},
		"moved":   {kerr.NotCoordinator, kerr.NotCoordinator, ownership.Broker},
	} {
		t.Run(name, func(t *testing.T) {
			s, owners := newBlindServer(t, passOptions{})
			s.fake.ControlKey(kmsg.ShareGroupHeartbeat.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				s.fake.KeepControl()
				resp := &kmsg.ShareGroupHeartbeatResponse{Version: 1, ErrorCode: c.trial.Code}
				if r.(*kmsg.ShareGroupHeartbeatRequest).MemberEpoch == 0 && c.join != nil {
					resp.ErrorCode = c.join.Code
				} else if owners.ownerOf("g") == ownership.Broker {
					t.Error("the name was claimed before the trial")
				}
				return resp, nil, true
			})
			s.answer(kmsg.FindCoordinator, func(kmsg.Request) kmsg.Response {
				s.fake.KeepControl()
				return &kmsg.FindCoordinatorResponse{NodeID: 7}
			})
			do[kmsg.Response](s.client(), 1, &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "m", SubscribedTopicNames: []string{"t"}})
			if got := owners.ownerOf("g"); got != c.want {
				t.Errorf("the name belongs to %s", got)
			}
		})
	}
}

type keyQuorum struct {
	fakeQuorum
	keys []nodekey.Fingerprint
}

func (q *keyQuorum) HasKey(key nodekey.Fingerprint) bool { return slices.Contains(q.keys, key) }

func TestOnlyNodesOfTheQuorumReachTheBrokerBehindASidecar(t *testing.T) {
	for name, c := range map[string]struct {
		voters []nodekey.Fingerprint // nil: no quorum
		hasKey bool
		want   string
	}{
		"node":             {[]nodekey.Fingerprint{"other", nodekey.Own()}, true, "broker"},
		"client, new node": {[]nodekey.Fingerprint{"other", ""}, false, "kcoord"}, // the node has not registered yet
		"client":           {[]nodekey.Fingerprint{"other", nodekey.Own()}, false, "kcoord"},
		"client, alone":    {nil, false, "kcoord"},
		"another quorum":   {[]nodekey.Fingerprint{"other", ""}, true, "closed"},
		"node, but alone":  {nil, true, "closed"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPassServer(t, passOptions{change: func(o *Options) {
				if c.voters != nil {
					q := &keyQuorum{keys: c.voters}
					q.role.Store(&Role{Node: o.Node})
					o.Quorum = q
				}
			}})
			client, hello := s.client(), &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "kcoord", ClientSoftwareVersion: "1"}
			send := func(req kmsg.Request) {
				_, err := client.nc.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(cluster.ClientID)).AppendRequest(nil, req, 1))
				if err != nil {
					t.Fatal(err)
				}
			}
			if c.hasKey {
				nodekey.Add(hello)
			}
			send(hello)
			recv[kmsg.Response](client, 1, hello)
			commit, join := s.simpleCommit("a", 5), joinOf("b")
			commit.Version, join.Version = 8, 5
			requests := []kmsg.Request{commit}
			if c.want == "broker" { // answers at once with MEMBER_ID_REQUIRED
				requests = append(requests, join)
			}
			for _, req := range requests {
				send(req)
				if c.want == "closed" {
					client.closed()
					break
				}
				recv[kmsg.Response](client, 1, req)
			}
			want := map[string][2]int{"broker": {2, 0}, "kcoord": {0, 1}}[c.want]
			got := [2]int{len(s.takeSeen()), s.coordinator.count()}
			if got != want {
				t.Errorf("the broker and kcoord got %v requests, want %v", got, want)
			}
		})
	}
}
