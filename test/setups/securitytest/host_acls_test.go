//go:build kafka

package securitytest

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// kcoord connects to the broker from 127.0.0.1.
const nearHost, farHost = "127.0.0.7", "127.0.1.7"

func (i identity) dialFrom(ctx context.Context, host, address string) (net.Conn, error) {
	nc, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}).DialContext(ctx, "tcp", address)
	if config := i.tls(); err == nil && config != nil {
		nc = tls.Client(nc, config)
	}
	return nc, err
}

func (i identity) connectFrom(t *testing.T, host string, at addresses) *rawclient.Conn {
	t.Helper()
	nc, err := i.dialFrom(t.Context(), host, at[i.listener])
	rig.Check(t, err)
	t.Cleanup(func() { nc.Close() })
	c := rawclient.New(nc)
	rig.Check(t, i.authenticate(c))
	return c
}

// addACLs adds ACLs in the form of accesstest.ACLs, and waits until the broker applies them.
func (k *cluster) addACLs(t *testing.T, lines ...string) {
	t.Helper()
	c := withPlain.as("admin").connect(t, k.at)
	req := &kmsg.CreateACLsRequest{Version: 1}
	for _, r := range accesstest.ACLs(lines...) {
		a := r.ACLs[0]
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName, ResourcePatternType: r.ResourcePatternType,
			Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.PermissionType,
		})
	}
	for _, result := range exchange(t, c, req).(*kmsg.CreateACLsResponse).Results {
		rig.Check(t, kerr.ErrorForCode(result.ErrorCode))
	}
	for _, a := range req.Creations {
		rig.Await(t, "the new ACL", func() bool {
			return len(exchange(t, c, &kmsg.DescribeACLsRequest{
				Version: 1, ResourceType: a.ResourceType, ResourceName: &a.ResourceName, ResourcePatternType: a.ResourcePatternType,
				Principal: &a.Principal, Host: &a.Host, Operation: a.Operation, PermissionType: a.PermissionType,
			}).(*kmsg.DescribeACLsResponse).Resources) > 0
		})
	}
}

var authorizationError = regexp.MustCompile(`ErrorCode:(29|30|31|53)\b`)

// isAuthorized reports whether a request gets a response without a denial.
func isAuthorized(c *rawclient.Conn, req kmsg.Request) bool {
	resp, err := rawclient.Do(c, req, req.ResponseKind())
	return err == nil && !authorizationError.MatchString(fmt.Sprintf("%+v", resp))
}

// requestsAbout returns requests for a topic, and for the group and the transactional id of the same name.
func requestsAbout(name string) []kmsg.Request {
	return []kmsg.Request{
		&kmsg.FetchRequest{Version: 11, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{{Topic: name, Partitions: []kmsg.FetchRequestTopicPartition{{CurrentLeaderEpoch: -1}}}}},
		&kmsg.ProduceRequest{Version: 7, Acks: 1, Topics: []kmsg.ProduceRequestTopic{{Topic: name, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: math.MaxInt32, Records: []byte{}}}}}},
		&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}},
		&kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name}}},
		&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: name},
		&kmsg.HeartbeatRequest{Version: 4, Group: name, MemberID: "m"},
		&kmsg.EndTxnRequest{Version: 3, TransactionalID: name, ProducerID: -1, ProducerEpoch: -1},
		&kmsg.DescribeLogDirsRequest{Version: 4},
	}
}

// TestACLsForHosts does not run in parallel, because kcoord check would report its ACLs in other tests.
func TestACLsForHosts(t *testing.T) {
	k := sharedCluster()
	bob, eve, operator, open, secret := unique("bob"), unique("eve"), unique("account"), unique("open"), unique("secret")
	k.createTopics(t, 1, open, secret)
	k.Grant(t, operator, rig.AccountRights...)
	for _, user := range []string{bob, eve, "admin", "limited"} {
		defer k.Revoke(t, user)
	}
	var grants, withHosts []string
	for _, resource := range []string{"topic", "group", "transactionalid"} {
		for _, user := range []string{bob, "limited"} {
			grants = append(grants, fmt.Sprintf("allow User:%s * all %s *", user, resource))
			withHosts = append(withHosts, fmt.Sprintf("deny User:%s %s all %s %s", user, nearHost, resource, secret))
		}
		withHosts = append(withHosts, fmt.Sprintf("allow User:%s 127.0.0.0/24 all %s secret*", eve, resource))
	}
	withHosts = append(withHosts, "allow User:"+eve+" 127.0.0.1 describe cluster kafka-cluster", "deny User:admin "+nearHost+" all topic *")
	k.addACLs(t, grants...)

	byCertificate := withCertificate.as("limited")
	settings := rig.Merge(k.accountSettings(withOAuth.as(operator)), listeners(k.at, addresses{"CLIENT": freeport.Address(), "TLS": freeport.Address()}), rig.Settings{
		"listener.name.tls.gateway.listen": k.gatewayPorts(), "upstream.ssl.keystore.location": rig.SecuredFile("kcoord.pem"),
	})
	n := start(t, settings)
	connected, fetch := withOAuth.as(bob).connectFrom(t, nearHost, n.at), requestsAbout(secret)[0]
	if !isAuthorized(connected, fetch) {
		t.Fatal("bob is refused without an ACL for his host")
	}
	k.addACLs(t, withHosts...)
	k.addACLs(t, "deny User:"+bob+" "+nearHost+" write topic "+open) // kcoord has read all ACLs once it applies the last one
	rig.Await(t, "the last ACL", func() bool {
		return !isAuthorized(withOAuth.as(bob).connectFrom(t, nearHost, n.at), requestsAbout(open)[1])
	})
	if isAuthorized(connected, fetch) {
		t.Error("a new ACL does not apply to an open connection")
	}

	for _, i := range []identity{withOAuth.as(bob), withOAuth.as(eve), byCertificate, withPlain.as("admin")} {
		for _, host := range []string{nearHost, farHost} {
			direct, through := i.connectFrom(t, host, k.at), i.connectFrom(t, host, n.at)
			for _, req := range append(requestsAbout(open), requestsAbout(secret)...) {
				want, got := isAuthorized(direct, req), isAuthorized(through, req)
				if got != want {
					t.Errorf("%s at %s: Kafka authorizes: %t, and kcoord: %t; request %T%+[5]v", i.user, host, want, got, req)
				}
				if !got { // kcoord may have closed the connection
					through = i.connectFrom(t, host, n.at)
				}
			}
		}
	}

	// A consumer of a regular expression sees only the topic that its host may read.
	ctx := testContext(t)
	rig.Check(t, withPlain.client(t, n.at).ProduceSync(ctx, &kgo.Record{Topic: open}, &kgo.Record{Topic: secret}).FirstErr())
	consumer := withOAuth.as(bob).client(t, n.at, kgo.ConsumeRegex(), kgo.ConsumeTopics(open, secret), kgo.ConsumerGroup(open),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) {
			return withOAuth.dialFrom(ctx, nearHost, address)
		}))
	fetches := consumer.PollFetches(ctx)
	rig.Check(t, errors.Join(fetches.Err(), consumer.CommitUncommittedOffsets(ctx)))
	if topics := consumer.GetConsumeTopics(); len(topics) != 1 || fetches.Records()[0].Topic != open {
		t.Errorf("bob consumes %v", topics)
	}
	if plain, filtered := brokersAt(t, withOAuth.as(bob).connectFrom(t, farHost, n.at)), brokersAt(t, withOAuth.as(bob).connectFrom(t, nearHost, n.at)); plain != filtered {
		t.Errorf("a filtered Metadata response has the brokers %s instead of %s", filtered, plain)
	}

	out, _ := rig.Run(t, n.WithSettings("check")...)
	for _, want := range []string{`deny "User:` + bob + `" from host ` + nearHost, `allow "User:` + eve + `" from host 127.0.0.0/24`} {
		rig.Expect(t, strings.Join(strings.Fields(out), " "), want)
	}
}

// brokersAt describes the brokers in a Metadata response.
func brokersAt(t *testing.T, c *rawclient.Conn) string {
	resp := exchange(t, c, &kmsg.MetadataRequest{Version: 0}).(*kmsg.MetadataResponse)
	return fmt.Sprint(resp.Brokers)
}
