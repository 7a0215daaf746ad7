//go:build kafka

package securitytest

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/slow"
	"github.com/kcoord/kcoord/test/helpers/testseed"
)

// TestRandomACLs keeps the tables of package hostacl true. It gives users random ACLs for hosts, and sends each kind of request
// from two addresses, to the broker and to kcoord. Both must refuse the same requests, and show the same names.
func TestRandomACLs(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testseed.Of(t), 0))
	k := newCluster(t, 1, rig.Settings{
		"share.coordinator.state.topic.num.partitions": "1", "share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
		"group.streams.initial.rebalance.delay.ms": "0",
		// The members of the test's groups send no heartbeats.
		"group.consumer.session.timeout.ms": "3600000", "group.consumer.max.session.timeout.ms": "3600000",
		"group.share.session.timeout.ms": "3600000", "group.share.max.session.timeout.ms": "3600000",
		"group.streams.session.timeout.ms": "3600000", "group.streams.max.session.timeout.ms": "3600000",
	}).start(t)
	users := make([][]string, slow.Pick(16, 100))
	for i := range users {
		users[i] = randomACLs(random, fmt.Sprint("user", i))
	}
	k.addACLs(t, slices.Concat(users...)...)
	k.addACLs(t, forEachHost("User:member", "create cluster kafka-cluster", farHost)...)
	k.addACLs(t, "allow User:member * read group *", "allow User:member * read topic *", "deny User:member "+nearHost+" all topic later-secret")
	k.Grant(t, "kcoord", append(slices.Clone(rig.AccountRights), rig.OnGroup("*", kmsg.ACLOperationRead), rig.OnGroup("*", kmsg.ACLOperationDelete), rig.OnTransaction("*", kmsg.ACLOperationWrite))...)
	n := start(t, k.accountSettings(withPlain.as("kcoord")))
	w := newWorld(t, k, n, random)
	testLaterTopics := w.subscribeAtTheBroker(t) // early, because the broker resolves an expression at most every 10 s

	for i, acls := range users {
		for _, host := range []string{nearHost, farHost} {
			if differences := w.compare(t, withOAuth.as(fmt.Sprint("user", i)), host); differences != nil {
				t.Errorf("at %s, with the ACLs\n%s\n%s", host, strings.Join(acls, "\n"), strings.Join(differences, "\n"))
			}
		}
	}
	t.Logf("Kafka has refused %d of %d requests", w.refused, w.sent)
	t.Run("streams member", w.testStreamsMember)
	t.Run("expression at the broker", testLaterTopics)
}

// The resources of each type have these names. Requests that delete or create a resource use the spare ones.
var (
	existingNames = []string{"xa", "xab", "xb"}
	spareNames    = []string{"xa-spare", "xb-spare"}
)

// The broker coordinates these groups. Each has a member that reads the topic xab.
const consumerGroup, shareGroup, streamsGroup = "xa-consumer", "xb-share", "xa-streams"

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

// forEachHost allows a right at a host and, as the manual demands, at kcoord's address.
func forEachHost(principal, right, host string) []string {
	return []string{fmt.Sprintf("allow %s %s %s", principal, host, right), fmt.Sprintf("allow %s 127.0.0.1 %s", principal, right)}
}

// randomACLs returns ACLs in the form of accesstest.ACLs.
func randomACLs(r *rand.Rand, user string) (acls []string) {
	patterns := []string{"*", "x*", "xa*", "xb*", "xa", "xab", "xb"}
	for _, on := range []struct{ resource, operations string }{
		{"topic", "read write create delete alter describe describeconfigs alterconfigs"},
		{"group", "read delete describe describeconfigs alterconfigs"},
		{"transactionalid", "write describe"},
		{"cluster", "create delete alter describe clusteraction describeconfigs alterconfigs idempotentwrite"},
		{"user", "createtokens"},
	} {
		names := patterns
		operations := strings.Fields(on.operations)
		switch on.resource {
		case "cluster":
			names = []string{"kafka-cluster"}
		case "user":
			names = []string{"*", "User:xa", "User:" + user}
		}
		if on.resource != "user" {
			operations = append(operations, slices.Repeat([]string{"all"}, len(operations)/2)...)
			if r.IntN(2) == 0 { // most requests need several rights, and denials need a right to take away
				acls = append(acls, fmt.Sprintf("allow User:%s * all %s %s", user, on.resource, names[0]))
			}
		}
		for range r.IntN(5) {
			right, host := fmt.Sprint(oneOf(r, operations...), " ", on.resource, " ", oneOf(r, names...)), oneOf(r, nearHost, farHost)
			switch kind := r.IntN(10); {
			case kind < 4:
				acls = append(acls, forEachHost("User:"+user, right, host)...)
			case kind < 8:
				acls = append(acls, fmt.Sprintf("deny User:%s %s %s", user, host, right))
			default:
				acls = append(acls, fmt.Sprintf("%s User:%s * %s", oneOf(r, "allow", "deny"), user, right))
			}
		}
	}
	return acls
}

// world has the same groups and transactions at the broker and at kcoord.
type world struct {
	*cluster
	gateway  *node
	direct   *rawclient.Conn // a super user's connection to the broker
	random   *rand.Rand
	topics   []accesstest.Topic
	versions map[int16]kmsg.ApiVersionsResponseApiKey // those that both serve

	sent, refused int
}

func newWorld(t *testing.T, k *cluster, n *node, random *rand.Rand) *world {
	w := &world{cluster: k, gateway: n, random: random, topics: k.topicsWithIDs(t, existingNames...), versions: map[int16]kmsg.ApiVersionsResponseApiKey{}}
	direct, through := withPlain.as("admin").connect(t, k.at), withPlain.as("admin").connect(t, n.at)
	w.direct = direct
	createMixedState(t, through, existingNames[:2], w.topics) // kcoord owns these names, and the broker owns the last one
	createMixedState(t, direct, existingNames, w.topics)
	joinConsumerGroup(t, direct, &kmsg.ConsumerGroupHeartbeatRequest{Group: consumerGroup, SubscribedTopicNames: []string{"xab"}}, 1)
	share := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: shareGroup, MemberID: "first", SubscribedTopicNames: []string{"xab"}}
	rig.Await(t, "the share group's assignment", func() bool {
		resp := exchange(t, direct, share).(*kmsg.ShareGroupHeartbeatResponse)
		share.MemberEpoch = resp.MemberEpoch
		return resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0
	})
	rig.Check(t, kerr.ErrorForCode(exchange(t, direct, streamsJoin(streamsGroup, "xab")).(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode))

	ofKcoord := exchange(t, through, &kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse).ApiKeys
	for _, v := range exchange(t, direct, &kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse).ApiKeys {
		if i := slices.IndexFunc(ofKcoord, func(o kmsg.ApiVersionsResponseApiKey) bool { return o.ApiKey == v.ApiKey }); i >= 0 {
			v.MinVersion, v.MaxVersion = max(v.MinVersion, ofKcoord[i].MinVersion), min(v.MaxVersion, ofKcoord[i].MaxVersion)
			w.versions[v.ApiKey] = v
		}
	}
	requests := w.requests("admin")
	for key := range w.versions {
		isOfLogin := key == kmsg.SASLHandshake.Int16() || key == kmsg.SASLAuthenticate.Int16()
		if !isOfLogin && !slices.ContainsFunc(requests, func(req kmsg.Request) bool { return req.Key() == key }) {
			t.Errorf("the test has no request for %s", kmsg.NameForKey(key))
		}
	}
	return w
}

// joinConsumerGroup sends heartbeats until the member has some number of topics. It returns the ids of the assigned topics.
func joinConsumerGroup(t *testing.T, c *rawclient.Conn, req *kmsg.ConsumerGroupHeartbeatRequest, topics int) (ids [][16]byte) {
	req.Version, req.MemberID, req.RebalanceTimeoutMillis, req.Topics = 1, "first", 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	rig.Await(t, "an assignment in "+req.Group, func() bool {
		resp := exchange(t, c, req).(*kmsg.ConsumerGroupHeartbeatResponse)
		rig.Check(t, kerr.ErrorForCode(resp.ErrorCode))
		req.MemberEpoch, ids = resp.MemberEpoch, nil
		if resp.Assignment != nil {
			for _, topic := range resp.Assignment.Topics {
				ids = append(ids, topic.TopicID)
			}
		}
		return len(ids) >= topics
	})
	return ids
}

func streamsJoin(group, source string, changelogs ...kmsg.TopicInfo) *kmsg.StreamsGroupHeartbeatRequest {
	return &kmsg.StreamsGroupHeartbeatRequest{
		Group: group, MemberID: "first", RebalanceTimeoutMillis: 60_000, ProcessID: new("process"),
		ActiveTasks: []kmsg.TaskIDs{}, StandbyTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{source}, StateChangelogTopics: changelogs},
		}},
	}
}

// compare sends each kind of request in a random version, and describes the differences.
func (w *world) compare(t *testing.T, user identity, host string) (differences []string) {
	direct, through := user.connectFrom(t, host, w.at), user.connectFrom(t, host, w.gateway.at)
	defer func() { _ = errors.Join(direct.Close(), through.Close()) }()
	for _, req := range w.requests(user.user) {
		served, isServed := w.versions[req.Key()]
		if !isServed {
			continue
		}
		first := max(served.MinVersion, req.GetVersion())
		req.SetVersion(first + int16(w.random.IntN(int(served.MaxVersion-first)+1)))
		if fetch, ok := req.(*kmsg.FetchRequest); ok && fetch.Version < 15 {
			fetch.ReplicaState.Default() // kmsg would write this tag in any version
		}
		w.prepare(t, req)
		want := outcomeOf(exchange(t, direct, req))
		w.prepare(t, req)
		got := refused // kcoord refuses most requests by closing the connection
		resp, err := rawclient.Do(through, req, req.ResponseKind())
		if err == nil {
			got = outcomeOf(resp)
		} else {
			through.Close()
			through = user.connectFrom(t, host, w.gateway.at)
		}
		w.sent++
		if want == refused {
			w.refused++
		}
		if got != want && (got != refused || !mayBeRefused(direct, req)) {
			differences = append(differences, fmt.Sprintf("%s: Kafka %s, and kcoord %s: %+v, %+v", kmsg.NameForKey(req.Key()), want, got, req, resp))
		}
	}
	return differences
}

// prepare creates the topic that a request deletes.
func (w *world) prepare(t *testing.T, req kmsg.Request) {
	if deletion, ok := req.(*kmsg.DeleteTopicsRequest); ok {
		topic := kmsg.CreateTopicsRequestTopic{Topic: deletion.TopicNames[0], NumPartitions: 1, ReplicationFactor: 1}
		exchange(t, w.direct, &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
	}
}

// mayBeRefused reports whether kcoord may refuse a request that Kafka answers.
func mayBeRefused(direct *rawclient.Conn, req kmsg.Request) bool {
	switch r := req.(type) {
	case *kmsg.DescribeTopicPartitionsRequest: // kcoord does not filter this list
		return len(r.Topics) == 0
	case *kmsg.StreamsGroupHeartbeatRequest: // kcoord needs the topology; a real member could not find its coordinator either
		return !isAuthorized(direct, &kmsg.FindCoordinatorRequest{CoordinatorKey: r.Group})
	}
	return false
}

const refused = "refuses"

// outcomeOf returns refused if a response has a denial. Otherwise it lists the test's names in a response of a kind that can have
// other names than its request.
func outcomeOf(resp kmsg.Response) string {
	fields, names := map[string]string{}, map[string]bool{}
	addFields(fields, "", reflect.ValueOf(resp))
	for field, value := range fields {
		if strings.HasSuffix(field, ".ErrorCode") && slices.Contains([]string{"29", "30", "31", "53", "65"}, value) {
			return refused
		}
		if strings.HasPrefix(value, "x") && !slices.Contains(spareNames, value) {
			names[value] = true
		}
		if r, ok := resp.(*kmsg.OffsetFetchResponse); ok && r.Version >= 10 && strings.HasSuffix(field, ".TopicID") {
			names[value] = true
		}
	}
	if name := kmsg.NameForKey(resp.Key()); !strings.Contains(name, "Describe") && !strings.Contains(name, "List") && name != "Metadata" && name != "OffsetFetch" {
		return "answers"
	}
	return fmt.Sprint("shows ", slices.Sorted(maps.Keys(names)))
}

// testStreamsMember uses a member that may create topics only at farHost.
func (w *world) testStreamsMember(t *testing.T) {
	member, join := withOAuth.as("member"), streamsJoin("counter", "xa", kmsg.TopicInfo{Topic: "changelog"})
	if isAuthorized(member.connectFrom(t, nearHost, w.gateway.at), join) {
		t.Fatal("the join has reached the broker, which creates the missing topic")
	}
	w.createTopics(t, 3, "changelog")
	c := member.connectFrom(t, nearHost, w.gateway.at)
	beat := &kmsg.StreamsGroupHeartbeatRequest{Group: join.Group, MemberID: join.MemberID, RebalanceTimeoutMillis: -1}
	for _, req := range []*kmsg.StreamsGroupHeartbeatRequest{join, beat} {
		rig.Retry(t, "a heartbeat", func() error {
			resp := exchange(t, c, req).(*kmsg.StreamsGroupHeartbeatResponse)
			beat.MemberEpoch = max(beat.MemberEpoch, resp.MemberEpoch)
			return kerr.ErrorForCode(resp.ErrorCode)
		})
	}
	_, err := w.admin.DeleteTopic(t.Context(), "changelog")
	rig.Check(t, err)
	rig.Await(t, "the deletion", func() bool {
		return exchange(t, w.direct, &kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{{Topic: new("changelog")}}}).(*kmsg.MetadataResponse).Topics[0].ErrorCode != 0
	})
	if isAuthorized(c, beat) || isAuthorized(member.connectFrom(t, nearHost, w.gateway.at), beat) {
		t.Error("a heartbeat has reached the broker, which creates the deleted topic again")
	}
}

// subscribeAtTheBroker joins a group of the broker with a regular expression. The returned test creates two matching topics, of
// which one is hidden from the member.
func (w *world) subscribeAtTheBroker(t *testing.T) func(*testing.T) {
	commitOffsets(t, w.direct, "reports", w.topics) // the broker owns the group
	c := withOAuth.as("member").connectFrom(t, nearHost, w.gateway.at)
	req := &kmsg.ConsumerGroupHeartbeatRequest{Group: "reports", SubscribedTopicRegex: new("later-.*")}
	joinConsumerGroup(t, c, req, 0)
	return func(t *testing.T) {
		open := w.topicsWithIDs(t, "later-secret", "later-open")[1]
		if ids := joinConsumerGroup(t, c, req, 1); len(ids) != 1 || ids[0] != open.ID {
			t.Errorf("the member has the topics %x instead of %x", ids, open.ID)
		}
	}
}
