//go:build kafka

package securitytest

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// startMember formats and starts a node of a quorum. The first node is the only voter.
func (k *cluster) startMember(t *testing.T, id int, port string, more rig.Settings) *node {
	n := newNode(t, k.gatewaySettings(), plainAccount, more, rig.Settings{
		"quorum.node.id": fmt.Sprint(id), "quorum.listen": port,
		"quorum.request.timeout.ms": "60000", "quorum.fetch.timeout.ms": "30000", // for a busy machine
	})
	n.ID = id
	if id == 1 {
		n.Format("--standalone")
	} else {
		n.Format("--no-initial-controllers")
	}
	n.Start()
	return n
}

// allowedQuorumAPIs sends requests that change nothing, and returns those that are authorized.
func allowedQuorumAPIs(t *testing.T, c *rawclient.Conn) (allowed []kmsg.Key) {
	for _, key := range quorumAPIs {
		resp, err := rawclient.Do(c, key.Request(), key.Response())
		rig.Check(t, err)
		if reflect.ValueOf(resp).Elem().FieldByName("ErrorCode").Int() != int64(kerr.ClusterAuthorizationFailed.Code) {
			allowed = append(allowed, key)
		}
	}
	return allowed
}

var quorumAPIs = []kmsg.Key{kmsg.DescribeQuorum, kmsg.DescribeCluster, kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UpdateRaftVoter}

func TestRightsOnTheQuorumPort(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	port := freeport.Address()
	k.startMember(t, 1, port, rig.Settings{
		"quorum.ssl.keystore.location": rig.SecuredFile("server.pem"), "quorum.ssl.truststore.location": rig.SecuredFile("ca.crt"),
		"quorum.ssl.client.auth": "requested",
	}).AwaitReady()
	at := addresses{"SECURE": port, "TLS": port}
	holder := func(op kmsg.ACLOperation) identity {
		i := withOAuth.on("SECURE").as(unique(op.String()))
		k.Grant(t, i.user, rig.OnCluster(op))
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
		rig.Check(t, withPlain.as("none").authenticate(c))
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
	k := sharedCluster()
	at := addresses{"CLIENT": freeport.Address()}
	leader := k.startMember(t, 1, at["CLIENT"], nil)
	leader.AwaitReady()
	k.startMember(t, 2, freeport.Address(), rig.Settings{"quorum.bootstrap.servers": at["CLIENT"], "quorum.auto.join.enable": "true"})
	if got := allowedQuorumAPIs(t, identity{listener: "CLIENT"}.connect(t, at)); got != nil {
		t.Errorf("a client without a login may use %v", got)
	}
	c := withPlain.as("admin").connect(t, at)
	rig.Retry(t, "the removal of the voter that has joined", func() error {
		described, err := rawclient.Do(c, &kmsg.DescribeQuorumRequest{Version: 2, Topics: []kmsg.DescribeQuorumRequestTopic{
			{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)},
		}}, new(kmsg.DescribeQuorumResponse))
		rig.Check(t, errors.Join(err, kerr.ErrorForCode(described.ErrorCode)))
		for _, v := range described.Topics[0].Partitions[0].CurrentVoters {
			if v.ReplicaID == 2 {
				resp, err := rawclient.Do(c, &kmsg.RemoveRaftVoterRequest{VoterID: 2, VoterDirectoryID: v.ReplicaDirectoryID}, new(kmsg.RemoveRaftVoterResponse))
				return errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
			}
		}
		return errors.New("node 2 is no voter")
	})
	audit := regexp.MustCompile(`"audit".*"principal":"User:admin"`)
	rig.Await(t, "the audit line", func() bool { return audit.MatchString(leader.Log()) })
}
