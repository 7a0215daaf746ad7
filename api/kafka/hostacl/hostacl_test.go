package hostacl

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
)

// Clients connect from here, and kcoord from gateway.
const here, gateway = "10.0.0.7", "10.0.1.1"

var ordinary = accesstest.Allowing(func(string) bool { return false })

func socketAt(host string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(host)} }

func setOf(acls ...string) *Set { return newSet(accesstest.ACLs(acls...), true) }

func limitsOf(t *testing.T, s *Set, principal, addr string, b accesstest.Broker) *Limits {
	t.Helper()
	l, err := s.LimitsOf(Client{Principal: principal, Addr: socketAt(addr), Via: socketAt(gateway), Broker: b})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestDenies(t *testing.T) {
	const everywhere = "allow User:bob * all topic *"
	for _, c := range []struct {
		acls []string
		want string // the topics that bob may not read, although the broker might let him
	}{
		{[]string{everywhere}, ""},
		{[]string{everywhere, "deny User:bob 10.0.0.7 read topic a"}, "a"},
		{[]string{everywhere, "deny User:* 10.0.0.7 all topic a*"}, "a ab"},
		{[]string{everywhere, "deny User:bob 10.0.0.0/24 read topic *"}, "a ab b"},
		{[]string{everywhere, "deny User:bob 10.0.0.8 read topic a"}, ""},
		{[]string{everywhere, "deny User:eve 10.0.0.7 read topic a"}, ""},
		{[]string{everywhere, "deny User:bob 10.0.0.7 write topic a", "deny User:bob 10.0.0.7 read group a"}, ""},
		{[]string{everywhere, "deny User:bob 10.0.0.7 read topic a", "deny User:bob * read topic a"}, ""},
		{[]string{everywhere, "allow User:bob 10.0.1.1 read topic a"}, ""},
		{[]string{"allow User:bob 10.0.1.1 read topic a"}, "a"},
		{[]string{"allow User:bob 192.0.2.1 read topic a"}, "a"}, // a NAT may give kcoord this address
		{[]string{"allow User:* 10.0.1.0/24 read topic *", "allow User:bob 10.0.0.7 read topic a*"}, "b"},
		{[]string{"allow User:bob 10.0.1.1 read topic a*", "allow User:* * all topic a"}, "ab"},
		{[]string{"allow User:bob 10.0.1.1 read topic a", "allow User:bob 10.0.0.7 read topic a"}, ""},
	} {
		l := limitsOf(t, setOf(c.acls...), "User:bob", here, ordinary)
		denied := slices.DeleteFunc([]string{"a", "ab", "b"}, func(name string) bool { return !l.Denies(topic, read, name) })
		if got := strings.Join(denied, " "); got != c.want || l.Restricts(topic, read) != (got != "") {
			t.Errorf("%q deny %q, want %q", c.acls, got, c.want)
		}
	}
}

func TestBrokerDecidesAtKcoordsOwnAddress(t *testing.T) {
	if l := limitsOf(t, setOf("allow User:bob 192.0.2.1 read topic a"), "User:bob", gateway, ordinary); l != nil {
		t.Errorf("limits %v", l)
	}
}

func TestOnlyGrantsIncludeDescribe(t *testing.T) {
	l := limitsOf(t, setOf("allow User:bob * all topic a", "deny User:bob 10.0.0.7 read topic a", "allow User:bob 10.0.1.1 read topic b"), "User:bob", here, ordinary)
	if l.Denies(topic, describe, "a") || !l.Denies(topic, describe, "b") {
		t.Error("DESCRIBE is decided otherwise than in Kafka")
	}
}

func TestHostsMatchAsInKafka(t *testing.T) {
	for _, c := range []struct {
		host, addr      string
		hasRanges, want bool
	}{
		{"10.0.0.7", "::ffff:10.0.0.7", false, true},
		{"0:0:0:0:0:0:0:1", "::1", false, true},
		{"fe80:0:0:0:0:0:0:1%2", "fe80::1%eth0", false, true},
		{"::1", "::1", true, false},
		{"localhost", "127.0.0.1", true, false},
		{"10.0.0.0/8", "10.0.0.7", false, false},
		{"10.0.0.0/8", "10.0.0.0", true, true},
		{"010.0.0.9/8", "10.0.0.7", true, true},
		{"10.0.0.0/8", "11.0.0.7", true, false},
		{"2001:0db8::/32", "2001:db8::7", true, true},
		{"::/0", "10.0.0.7", true, false},
	} {
		a := ACL{Host: c.host, addresses: parseHost(c.host, c.hasRanges)}
		if a.AppliesAt(netip.MustParseAddr(c.addr)) != c.want {
			t.Errorf("%+v", c)
		}
	}
}

func TestSuperUserHasNoLimits(t *testing.T) {
	const denial = "deny User:* 10.0.0.7 read topic a"
	grantsAll := accesstest.Allowing(func(string) bool { return true })
	for _, c := range []struct {
		acls        []string
		isSuperUser bool
	}{
		{[]string{denial, "allow User:kcoord * clusteraction cluster kafka-cluster", "allow User:* * all topic *"}, true},
		{[]string{denial}, true},
		{[]string{denial, "allow User:* * all topic *", "deny User:* * write topic b"}, true},
		{[]string{denial, "allow User:* * write topic *"}, true},
		// The ACLs explain each right of these users.
		{[]string{denial, "allow User:* * all topic *"}, false},
		{[]string{denial, "allow User:bob * all topic *", "allow User:bob 192.0.2.1 all cluster kafka-cluster"}, false},
	} {
		if l := limitsOf(t, setOf(c.acls...), "User:bob", here, grantsAll); (l == nil) != c.isSuperUser {
			t.Errorf("%q: limits %v", c.acls, l)
		}
	}
	if _, err := setOf(denial).LimitsOf(Client{Principal: "User:bob", Addr: socketAt(here), Via: socketAt(gateway), Broker: accesstest.Failing(-1)}); err == nil {
		t.Error("a failed authorizer has decided")
	}
}

func TestUnknownPrincipalGetsTheLimitsOfAll(t *testing.T) {
	s := setOf("allow User:bob * read topic a", "deny User:* 10.0.0.7 read topic a", "allow User:eve 192.0.2.1 read topic b")
	if l := limitsOf(t, s, "", here, ordinary); !l.Denies(topic, read, "a") || l.Denies(topic, read, "b") {
		t.Errorf("limits %v", l)
	}
}

// byFirstByte is a TopicNames for topics whose name is the first byte of their id.
func byFirstByte(ids [][16]byte) (map[[16]byte]string, error) {
	return map[[16]byte]string{ids[0]: string(ids[0][:1])}, nil
}

func TestCheck(t *testing.T) {
	all := []string{"allow User:bob * all topic *", "allow User:bob * all group *", "allow User:bob * all transactionalid *"}
	deny := func(right string) []string { return append([]string{"deny User:bob 10.0.0.7 " + right}, all...) }
	fetch := func(version int16, replica int32, t kmsg.FetchRequestTopic) kmsg.Request {
		return &kmsg.FetchRequest{Version: version, ReplicaID: replica, ReplicaState: kmsg.FetchRequestReplicaState{ID: -1}, Topics: []kmsg.FetchRequestTopic{t}}
	}
	config := func(kind kmsg.ConfigResourceType, name string) kmsg.Request {
		return &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}}
	}
	createA := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "a"}}}
	deleteA := &kmsg.DeleteTopicsRequest{TopicNames: []string{"a"}}
	tokenOf := func(owner string) kmsg.Request {
		return &kmsg.CreateDelegationTokenRequest{OwnerPrincipalType: new("User"), OwnerPrincipalName: &owner}
	}
	offsetsOfG := func(topics []kmsg.OffsetFetchRequestGroupTopic) kmsg.Request {
		return &kmsg.OffsetFetchRequest{Version: 8, Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g", Topics: topics}}}
	}
	for name, c := range map[string]struct {
		acls      []string
		req       kmsg.Request
		isRefused bool
	}{
		"deletion by the cluster's right elsewhere": {[]string{"allow User:bob 10.0.1.1 all cluster kafka-cluster"}, deleteA, true},
		"deletion by the cluster's right here":      {append(deny("all topic a"), "allow User:bob * delete cluster kafka-cluster"), deleteA, false},
		"deletion by the topic's right":             {append(all, "allow User:bob 10.0.1.1 all cluster kafka-cluster"), deleteA, false},
		"deletion of a hidden name":                 {deny("describe topic a"), deleteA, true},
		"deletion of a hidden id":                   {deny("describe topic a"), &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: [16]byte{'a'}}}}, false},
		"token for another user":                    {deny("createtokens user *"), tokenOf("eve"), true},
		"own token":                                 {deny("createtokens user *"), tokenOf("bob"), false},
		"denied topic":                              {deny("read topic a"), fetch(12, -1, kmsg.FetchRequestTopic{Topic: "a"}), true},
		"other topic":                               {deny("read topic a"), fetch(12, -1, kmsg.FetchRequestTopic{Topic: "b"}), false},
		"id of the denied topic":                    {deny("read topic a"), fetch(13, -1, kmsg.FetchRequestTopic{TopicID: [16]byte{'a'}}), true},
		"id of another topic":                       {deny("read topic a"), fetch(13, -1, kmsg.FetchRequestTopic{TopicID: [16]byte{'b'}}), false},
		"replica":                                   {deny("read topic a"), fetch(12, 2, kmsg.FetchRequestTopic{Topic: "a"}), false},
		"field of an older version":                 {deny("read topic a"), fetch(15, 2, kmsg.FetchRequestTopic{TopicID: [16]byte{'a'}}), true},
		"denied replica":                            {deny("clusteraction cluster kafka-cluster"), fetch(12, 2, kmsg.FetchRequestTopic{Topic: "a"}), true},
		"group without a name":                      {deny("read group *"), &kmsg.HeartbeatRequest{}, true},
		"invalid UTF-8":                             {deny("read group g\uFFFD"), &kmsg.HeartbeatRequest{Group: "g\xff"}, true},
		"settings of the topic":                     {deny("all topic a"), config(kmsg.ConfigResourceTypeTopic, "a"), true},
		"settings of a broker":                      {deny("all cluster kafka-cluster"), config(kmsg.ConfigResourceTypeBroker, "1"), true},
		"settings without cluster":                  {deny("all cluster kafka-cluster"), config(kmsg.ConfigResourceTypeTopic, "a"), false},
		"creation by topic":                         {deny("all cluster kafka-cluster"), createA, false},
		"creation by cluster":                       {[]string{"allow User:bob 10.0.1.1 create cluster kafka-cluster"}, createA, true},
		"producer id by topic":                      {deny("all cluster kafka-cluster"), &kmsg.InitProducerIDRequest{}, false},
		"producer id without topic":                 {deny("write topic *"), &kmsg.InitProducerIDRequest{}, true},
		"offsets of all topics":                     {deny("all topic a"), offsetsOfG(nil), false},
		"offsets of another topic":                  {deny("all topic a"), offsetsOfG([]kmsg.OffsetFetchRequestGroupTopic{{Topic: "b"}}), false},
		"offsets of the only group":                 {[]string{"allow User:bob 10.0.1.1 read group *", "allow User:bob * read group g"}, offsetsOfG(nil), false},
		"list with a denied topic":                  {deny("describe topic a"), &kmsg.DescribeTopicPartitionsRequest{}, true},
		"list that the broker cuts":                 {[]string{"allow User:bob 192.0.2.1 read topic a"}, &kmsg.DescribeTopicPartitionsRequest{}, false},
		"API of brokers":                            {deny("all cluster kafka-cluster"), &kmsg.ReadShareGroupStateRequest{}, true},
	} {
		err := limitsOf(t, setOf(c.acls...), "User:bob", here, ordinary).Check(c.req, byFirstByte)
		if errors.Is(err, ErrRefused) != c.isRefused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestEachNeedFindsItsNames fails if kmsg has a field for a name that the table fields lacks.
func TestEachNeedFindsItsNames(t *testing.T) {
	for key, all := range needs {
		req := key.Request()
		fill(reflect.ValueOf(req).Elem())
		found := namesIn(req)
		for _, n := range all {
			if hasConfigs := strings.HasSuffix(key.Name(), "Configs"); !n.isOnAll && !hasConfigs && found.names[n.resource] == nil && (n.resource != topic || found.topicIDs == nil) {
				t.Errorf("%s names no %s", key.Name(), n.resource)
			}
		}
	}
}

// fill sets all names and ids, and gives each list an element.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name != "UnknownTags" {
				fill(v.Field(i))
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case reflect.Array:
		v.Index(0).SetUint(1)
	case reflect.String:
		v.SetString("name")
	}
}

// TestResourcesWithoutACLs has a broker with allow.everyone.if.no.acl.found=true, and one without that setting.
func TestResourcesWithoutACLs(t *testing.T) {
	const onCluster = "allow User:* 10.0.1.1 all cluster kafka-cluster"
	createA := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "a"}}}
	for _, c := range []struct {
		acls      []string
		req       kmsg.Request
		isAllowed bool // with the setting
	}{
		{[]string{onCluster}, &kmsg.InitProducerIDRequest{}, true},
		{[]string{onCluster}, &kmsg.OffsetForLeaderEpochRequest{Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "a"}}}, true},
		{[]string{onCluster}, createA, true},
		{[]string{onCluster}, &kmsg.DescribeLogDirsRequest{}, false},
		{[]string{onCluster, "allow User:eve * read topic a*"}, createA, false},
		{[]string{onCluster, "allow User:eve * read topic *"}, createA, false},
		{[]string{onCluster, "allow User:eve localhost read topic a"}, createA, false},
		{[]string{"allow User:bob 10.0.1.1 all topic *"}, createA, true}, // the cluster has no ACLs
	} {
		s := setOf(c.acls...)
		for _, hasSetting := range []bool{false, true} {
			b := accesstest.Allowing(func(name string) bool {
				if name == "kafka-cluster" {
					return hasSetting && !s.hasACLs(cluster, name)
				}
				return hasSetting && !s.hasACLs(topic, name)
			})
			if err := limitsOf(t, s, "User:bob", here, b).Check(c.req, nil); (err == nil) != (hasSetting && c.isAllowed) {
				t.Errorf("%q, %T, setting %t: %v", c.acls, c.req, hasSetting, err)
			}
		}
	}
}

// TestUnknownPrincipalMayBeABroker checks that an ACL for another user's host does not stop replication.
func TestUnknownPrincipalMayBeABroker(t *testing.T) {
	l := limitsOf(t, setOf("allow User:kcoord 10.0.1.1 all cluster kafka-cluster"), "", here, ordinary)
	for _, req := range []kmsg.Request{
		&kmsg.FetchRequest{Version: 12, ReplicaID: 2, Topics: []kmsg.FetchRequestTopic{{Topic: "a"}}},
		&kmsg.OffsetForLeaderEpochRequest{Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "a"}}},
		&kmsg.WriteTxnMarkersRequest{},
	} {
		if err := l.Check(req, nil); err != nil {
			t.Error(err)
		}
	}
	if l.Check(&kmsg.CreateACLsRequest{}, nil) == nil {
		t.Error("the other rights on the cluster have no limits")
	}
}

func TestHostsAddNoSamples(t *testing.T) {
	var acls []string
	for host := range 200 {
		acls = append(acls, fmt.Sprintf("allow User:bob 10.0.1.%d read topic a", host), fmt.Sprintf("allow User:bob 10.0.1.%d write topic b*", host))
	}
	if got := setOf(acls...).samples("User:bob", topic); len(got) != 3 {
		t.Errorf("two patterns have %d samples", len(got))
	}
}

func TestDeletionWithZooKeeper(t *testing.T) {
	versions := &kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.LeaderAndISR.Int16()}}}
	byID := &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: [16]byte{'a'}}}}
	for _, denied := range []string{"describe", "delete"} {
		s := setOf("allow User:bob * all topic *", "allow User:bob * delete cluster kafka-cluster", "deny User:bob 10.0.0.7 "+denied+" topic a")
		l, err := s.LimitsOf(Client{Principal: "User:bob", Addr: socketAt(here), Via: socketAt(gateway), Broker: ordinary, Versions: versions})
		if err != nil || !errors.Is(l.Check(byID, byFirstByte), ErrRefused) {
			t.Errorf("bob deletes a topic without the right to %s it (%v)", denied, err)
		}
	}
}

// withoutACLs is a broker that does not answer DescribeAcls.
type withoutACLs struct{ access.Broker }

func (b withoutACLs) Ask(req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.DescribeACLs.Int16() {
		return nil, io.EOF
	}
	return b.Broker.Ask(req)
}

func TestReplicationNeedsNoAnswerAboutACLs(t *testing.T) {
	s := Unknown(io.EOF, setOf("allow User:bob 10.0.1.1 read topic a"))
	c := Client{
		Principal: "User:broker", Addr: socketAt(here), Via: socketAt(gateway), IsAtSidecar: true,
		Versions: &kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.DescribeACLs.Int16(), MaxVersion: 3}}},
	}
	for _, isBroker := range []bool{true, false} {
		c.Broker = withoutACLs{accesstest.Allowing(func(string) bool { return isBroker })}
		if _, err := s.LimitsOf(c); (err == nil) != isBroker {
			t.Errorf("with CLUSTER_ACTION %t: %v", isBroker, err)
		}
	}
}

// showingACLs is a broker that answers DescribeAcls.
type showingACLs struct {
	access.Broker
	acls []string
}

func (b showingACLs) Ask(req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.DescribeACLs.Int16() {
		return &kmsg.DescribeACLsResponse{Resources: accesstest.ACLs(b.acls...)}, nil
	}
	return b.Broker.Ask(req)
}

func TestStoredACLsDoNotStopTheReplication(t *testing.T) {
	const atOldHost, atAnyHost = "allow User:broker 10.9.9.9 cluster_action cluster kafka-cluster", "allow User:broker * cluster_action cluster kafka-cluster"
	b := accesstest.Allowing(func(string) bool { return true })
	for name, c := range map[string]struct {
		stored *Set
		broker access.Broker
	}{
		"the broker does not answer":  {setOf(atOldHost, atAnyHost), withoutACLs{b}},
		"the stored ACLs are too old": {setOf(atOldHost), showingACLs{b, []string{atAnyHost}}},
	} {
		if _, err := Unknown(io.EOF, Decode(c.stored.Encode())).LimitsOf(Client{
			Principal: "User:broker", Addr: socketAt(here), Via: socketAt(gateway), IsAtSidecar: true, Broker: c.broker,
			Versions: &kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.DescribeACLs.Int16(), MaxVersion: 3}}},
		}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestEncodeKeepsRanges(t *testing.T) {
	for _, hasRanges := range []bool{false, true} {
		s := newSet(accesstest.ACLs("deny User:bob 10.0.0.0/8 read topic a*", "deny User:bob 10.0.0.7 read topic b"), hasRanges)
		if !Decode(s.Encode()).Equal(s) {
			t.Errorf("with ranges %t, the ACLs have changed", hasRanges)
		}
	}
}
