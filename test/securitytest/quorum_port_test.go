//go:build kafka

package securitytest

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/freeport"
	"github.com/kcoord/kcoord/internal/rawclient"
)

// startMember formats and starts a node of a quorum. The first node is the only voter.
func startMember(t *testing.T, id int, port string, more ...string) *node {
	settings := slices.Concat(gatewaySettings(t), more, []string{
		"data=" + filepath.Join(t.TempDir(), "data"), fmt.Sprint("quorum.node.id=", id), "quorum.listen=" + port,
		"upstream.sasl.mechanism=PLAIN",   // all listeners offer it
		"quorum.request.timeout.ms=60000", // for a busy machine
	})
	role := "--no-initial-controllers"
	if id == 1 {
		role = "--standalone"
	}
	if out, err := command(t, settings, "storage", "format", "--cluster-id", "V6Ljz6KlunjIW3DGRUVbiA", role).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return start(t, settings...)
}

// allowedQuorumAPIs sends requests that change nothing, and returns those that are authorized.
func allowedQuorumAPIs(t *testing.T, c *rawclient.Conn) (allowed []kmsg.Key) {
	for _, key := range quorumAPIs {
		resp, err := rawclient.Do(c, key.Request(), key.Response())
		must(t, err)
		if reflect.ValueOf(resp).Elem().FieldByName("ErrorCode").Int() != int64(kerr.ClusterAuthorizationFailed.Code) {
			allowed = append(allowed, key)
		}
	}
	return allowed
}

var quorumAPIs = []kmsg.Key{kmsg.DescribeQuorum, kmsg.DescribeCluster, kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UpdateRaftVoter}

func TestRightsOnTheQuorumPort(t *testing.T) {
	t.Parallel()
	port := freeport.Address()
	startMember(t, 1, port, "quorum.ssl.keystore.location="+file("server.pem"), "quorum.ssl.truststore.location="+file("ca.crt"),
		"quorum.ssl.client.auth=requested").awaitReady(t)
	at := addresses{"SECURE": port, "TLS": port}
	holder := func(op kmsg.ACLOperation) identity {
		i := withOAuth.on("SECURE").as(unique(op.String()))
		grant(t, i.user, onCluster(op))
		return i
	}
	for i, want := range map[identity][]kmsg.Key{
		holder(kmsg.ACLOperationDescribe):      quorumAPIs[:1],
		holder(kmsg.ACLOperationAlter):         quorumAPIs[:4],
		holder(kmsg.ACLOperationClusterAction): quorumAPIs[4:],
		withPlain.on("SECURE").as("admin"):     quorumAPIs,
		withSCRAM.on("SECURE").as("none"):      nil,
		withCertificate.as("admin"):            quorumAPIs,
		withCertificate.as("none"):             nil,
		withCertificate.as("server"):           quorumAPIs, // the node's own certificate
	} {
		if got := allowedQuorumAPIs(t, i.connect(t, at)); !slices.Equal(got, want) {
			t.Errorf("%s with %s may use %v, want %v", i.user, i, got, want)
		}
	}
	for _, owner := range []string{"server", "admin"} {
		c := withCertificate.as(owner).connect(t, at)
		allowedQuorumAPIs(t, c)
		must(t, withPlain.as("none").authenticate(c))
		if got := allowedQuorumAPIs(t, c); got != nil {
			t.Errorf("after a login, the certificate of %s still allows %v", owner, got)
		}
	}
	guesser := identity{listener: "SECURE", mechanism: "PLAIN", user: "admin", password: "wrong"}
	if err := guesser.try(at); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a wrong password: %v", err)
	}
}

func TestVoterChangesOnLoopback(t *testing.T) {
	t.Parallel()
	at := addresses{"CLIENT": freeport.Address()}
	const noElections = "quorum.fetch.timeout.ms=30000"
	leader := startMember(t, 1, at["CLIENT"], noElections)
	leader.awaitReady(t)
	startMember(t, 2, freeport.Address(), noElections, "quorum.bootstrap.servers="+at["CLIENT"], "quorum.auto.join.enable=true")
	if got := allowedQuorumAPIs(t, identity{listener: "CLIENT"}.connect(t, at)); got != nil {
		t.Errorf("a client without a login may use %v", got)
	}
	c := withPlain.as("admin").connect(t, at)
	await(t, "removing the voter that has joined", func(context.Context) error {
		described, err := rawclient.Do(c, &kmsg.DescribeQuorumRequest{Version: 2, Topics: []kmsg.DescribeQuorumRequestTopic{
			{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)},
		}}, new(kmsg.DescribeQuorumResponse))
		must(t, errors.Join(err, kerr.ErrorForCode(described.ErrorCode)))
		for _, v := range described.Topics[0].Partitions[0].CurrentVoters {
			if v.ReplicaID == 2 {
				resp, err := rawclient.Do(c, &kmsg.RemoveRaftVoterRequest{VoterID: 2, VoterDirectoryID: v.ReplicaDirectoryID}, new(kmsg.RemoveRaftVoterResponse))
				return errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
			}
		}
		return errors.New("node 2 is no voter")
	})
	await(t, "the audit line", func(context.Context) error {
		if !regexp.MustCompile(`"audit".*"principal":"User:admin"`).MatchString(leader.log(t)) {
			return errors.New("it is missing")
		}
		return nil
	})
}
