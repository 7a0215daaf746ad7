package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/quorumsetup"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/storage/quorum"
)

func startBroker(t *testing.T, cluster string) *kfake.Cluster {
	broker := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID(cluster), kfake.SeedTopics(1, "orders")))
	t.Cleanup(broker.Close)
	return broker
}

func gatewayOf(broker *kfake.Cluster) string {
	return "gateway.listen=0=127.0.0.1:0 upstream=" + broker.ListenAddrs()[0]
}

func commit(t *testing.T, n *testNode, version int16, id string, offset int64) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = id
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}}
	return kerr.ErrorForCode(ask[*kmsg.OffsetCommitResponse](t, n, version, req).Topics[0].Partitions[0].ErrorCode)
}

// TestFollower sends all kinds of requests to a follower.
func TestFollower(t *testing.T) {
	t.Parallel()
	g := gatewayOf(startBroker(t, "one")) + " broker.groups=theirs-.*"
	all := startQuorum(t, g, g, g)
	for name, check := range map[string]func(t *testing.T, leader, follower *testNode) error{
		"refuses commits": func(t *testing.T, _, follower *testNode) error {
			return expect[error]("the error", commit(t, follower, 8, "refused", 1), kerr.NotCoordinator)
		},
		"names the leader": namesLeader, "relays requests": relaysRequests, "changes features": changesFeatures, "forwards admin calls": forwardsAdminCalls,
		"answers a new machine": answersInquiry,
	} {
		t.Run(name, func(t *testing.T) {
			eventually(t, func() error {
				leader, followers := findLeader(t, all)
				return check(t, leader, followers[0])
			})
		})
	}
}

func answersInquiry(t *testing.T, _, follower *testNode) error {
	running, err := quorumsetup.Inquire(t.Context(), config.Quorum{BootstrapServers: []string{follower.quorumAddress()}}, "AAAAAAAAAAAAAAAAAAAAAQ")
	if err != nil {
		return err
	}
	return errors.Join(expect("the voters", fmt.Sprint(running.Voters), "[0 1 2]"), expect("broker.groups", running.Inherited["broker.groups"], "theirs-.*"))
}

func namesLeader(t *testing.T, leader, follower *testNode) error {
	found := ask[*kmsg.FindCoordinatorResponse](t, follower, 3, kmsg.NewPtrFindCoordinatorRequest())
	for version := range int16(14) {
		brokers := ask[*kmsg.MetadataResponse](t, follower, version, kmsg.NewPtrMetadataRequest()).Brokers
		if len(brokers) != 4 || brokers[1].NodeID != found.NodeID || brokers[1].Port != found.Port {
			return fmt.Errorf("version %d of Metadata has the brokers %+v, and the coordinator is %+v", version, brokers, found)
		}
	}
	java := must(kgo.NewClient(kgo.SeedBrokers(leader.Kafka), kgo.SoftwareNameAndVersion("apache-kafka-java", "2.8.2")))
	defer java.Close()
	m, err := kadm.NewClient(java).BrokerMetadata(t.Context())
	return errors.Join(err, expect("the number of brokers for Java", len(m.Brokers), 4), expect("the coordinator", fmt.Sprint(found.Host, ":", found.Port), leader.Kafka))
}

func relaysRequests(t *testing.T, _, follower *testNode) error {
	err := commit(t, follower, 0, "old", 7)
	fetch := &kmsg.OffsetFetchRequest{Group: "old", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "orders", Partitions: []int32{0}}}}
	groups := ask[*kmsg.ListGroupsResponse](t, follower, 5, kmsg.NewPtrListGroupsRequest()).Groups
	return errors.Join(err,
		expect("the offset", ask[*kmsg.OffsetFetchResponse](t, follower, 0, fetch).Topics[0].Partitions[0].Offset, 7),
		expect("the error of ListTransactions", ask[*kmsg.ListTransactionsResponse](t, follower, 0, kmsg.NewPtrListTransactionsRequest()).ErrorCode, 0),
		expect("the number of listed groups", len(groups), 0))
}

func changesFeatures(t *testing.T, _, follower *testNode) error {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "transaction.version", MaxVersionLevel: 1, UpgradeType: 2}}
	err := kerr.ErrorForCode(ask[*kmsg.UpdateFeaturesResponse](t, follower, 2, req).ErrorCode)
	levels := map[string]int16{}
	for _, f := range ask[*kmsg.ApiVersionsResponse](t, follower, 4, &kmsg.ApiVersionsRequest{ClientSoftwareName: "a", ClientSoftwareVersion: "1"}).FinalizedFeatures {
		levels[f.Name] = f.MaxVersionLevel
	}
	return errors.Join(err, expect("transaction.version", levels["transaction.version"], 1))
}

func forwardsAdminCalls(t *testing.T, leader, follower *testNode) error {
	var own peer.Peer
	groups := adminpb.NewGroupsClient(follower.conn)
	ctx := metadata.AppendToOutgoingContext(t.Context(), admin.UserKey, "ada", "kcoord-caller", "192.0.2.1:1")
	commitErr := commit(t, leader, 8, "deleted", 1)
	_, deleteErr := groups.DeleteGroup(ctx, &adminpb.DeleteGroupRequest{Group: "deleted"}, grpc.Peer(&own))
	_, missingErr := groups.DeleteGroup(ctx, &adminpb.DeleteGroupRequest{Group: "missing"})
	node, nodeErr := adminpb.NewNodeClient(follower.conn).DescribeNode(ctx, &adminpb.DescribeNodeRequest{})
	return errors.Join(commitErr, deleteErr, nodeErr,
		expect("the code for a missing group", status.Code(missingErr), codes.NotFound), expect("the node", node.GetListen(), follower.Kafka),
		expect("audited", strings.Contains(leader.logged(), fmt.Sprintf(`"client":"%s","user":"ada"`, own.LocalAddr)), true))
}

// TestFailover checks that clients which look up the coordinator in Metadata follow the leader, and that the
// history of a transactional id survives.
func TestFailover(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*testNode){"kill": (*testNode).Kill, "shutdown": func(n *testNode) { n.stdin.Close(); <-n.Exited }} {
		t.Run(name, func(t *testing.T) {
			g := gatewayOf(startBroker(t, "one"))
			leader, followers := findLeader(t, startQuorum(t, g, g, g))
			seeds := []string{followers[0].Kafka, followers[1].Kafka}
			writer := kadm.NewClient(must(kgo.NewClient(kgo.SeedBrokers(seeds...))))
			defer writer.Close()
			client := must(sarama.NewClient(seeds, sarama.NewConfig()))
			reader := must(sarama.NewClusterAdminFromClient(client))
			defer reader.Close()
			write := func(offset int64) error {
				return writer.CommitAllOffsets(t.Context(), "g", kadm.Offsets{"orders": {0: {Topic: "orders", At: offset}}})
			}
			read := func() error {
				resp, err := reader.ListConsumerGroupOffsets("g", map[string][]int32{"orders": {0}})
				if err != nil { // unlike sarama's consumers, its admin client keeps a coordinator that refuses connections
					return errors.Join(err, client.RefreshCoordinator("g"))
				}
				block := resp.GetBlock("orders", 0)
				if block == nil || block.Err != sarama.ErrNoError {
					return fmt.Errorf("the response is %+v", block)
				}
				if block.Offset != 1 { // no retry may hide a wrong offset
					t.Fatalf("the offset is %d, not 1", block.Offset)
				}
				return nil
			}
			eventually(t, func() error { return write(1) })
			eventually(t, read)
			initProducer(t, seeds, "first")
			stop(leader)
			if name == "shutdown" && leader.Status() != "exit status 0" {
				t.Error(leader.Status())
			}
			eventually(t, read)
			eventually(t, func() error { return write(2) })
			initProducer(t, seeds, "second")
			for _, n := range followers {
				eventually(t, func() error { return namesBothProducers(t, n) })
			}
		})
	}
}

// initProducer initialises the transactional id "pay" with a client id.
func initProducer(t *testing.T, seeds []string, clientID string) {
	eventually(t, func() error {
		producer := must(kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.TransactionalID("pay"), kgo.ClientID(clientID)))
		defer producer.Close()
		_, _, err := producer.ProducerID(t.Context())
		return err
	})
}

// namesBothProducers checks that the history names a fenced producer that only the previous leader has seen.
func namesBothProducers(t *testing.T, n *testNode) error {
	explained, err1 := adminpb.NewTransactionsClient(n.conn).ExplainTransaction(t.Context(), &adminpb.ExplainTransactionRequest{TransactionalId: "pay"})
	listed, err2 := adminpb.NewProducersClient(n.conn).ListFences(t.Context(), &adminpb.ListFencesRequest{})
	isFence := func(ev *adminpb.TransactionEvent) bool {
		return ev.GetTransactionalId() == "pay" && ev.GetClientId() == "second" && ev.GetOtherClientId() == "first"
	}
	if !slices.ContainsFunc(explained.GetEvents(), isFence) || !slices.ContainsFunc(listed.GetEvents(), isFence) {
		return errors.Join(err1, err2, fmt.Errorf("the fence is missing in %v, or in %v", explained, listed))
	}
	return nil
}

func TestMissingMajority(t *testing.T) {
	t.Parallel()
	g := gatewayOf(startBroker(t, "one"))
	leader, followers := findLeader(t, startQuorum(t, g, g))
	follower := followers[0]
	var watch grpc.ServerStreamingClient[adminpb.DescribedGroup]
	eventually(t, func() error {
		watch = must(adminpb.NewGroupsClient(follower.conn).WatchGroup(t.Context(), &adminpb.WatchGroupRequest{Group: "g"}))
		first, err := watch.Recv()
		return errors.Join(err, expect("the watched group", first.GetGroup(), "g"))
	})
	leader.Kill()
	if _, err := watch.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("the watch ended with %v", err)
	}
	eventually(t, func() error {
		return errors.Join(follower.serves("/metrics", "\nkcoord_quorum_has_leader 0"), follower.serves("/readyz", "ok, but this node cannot reach a leader"),
			expect("FindCoordinator's error", ask[*kmsg.FindCoordinatorResponse](t, follower, 3, kmsg.NewPtrFindCoordinatorRequest()).ErrorCode, kerr.CoordinatorNotAvailable.Code),
			expect("ListGroups' error", ask[*kmsg.ListGroupsResponse](t, follower, 3, kmsg.NewPtrListGroupsRequest()).ErrorCode, kerr.CoordinatorLoadInProgress.Code),
			expect("the number of topics", len(ask[*kmsg.MetadataResponse](t, follower, 9, kmsg.NewPtrMetadataRequest()).Topics), 1))
	})
}

func TestLeaderLosesBroker(t *testing.T) {
	t.Parallel()
	brokers := []*kfake.Cluster{startBroker(t, "one"), startBroker(t, "one")}
	all := startQuorum(t, "upstream="+brokers[0].ListenAddrs()[0], "upstream="+brokers[1].ListenAddrs()[0])
	leader, followers := findLeader(t, all)
	brokers[slices.Index(all, leader)].Close()
	eventually(t, func() error { return commit(t, followers[0], 8, "g", 1) })
}

func TestNodeOfOtherCluster(t *testing.T) {
	all := startQuorum(t, gatewayOf(startBroker(t, "one")))
	all = append(all, addNode(t, all, gatewayOf(startBroker(t, "two"))))
	eventually(t, func() error { // on a busy machine the new node may lead first
		return expect("refused", strings.Contains(all[0].logged()+all[1].logged(), "but the quorum serves"), true)
	})
}

func TestMostVotersDecideTheCluster(t *testing.T) {
	// The keys are the clusters of the voters, beginning with the leader. The values are the nodes that must stop.
	for clusters, want := range map[string][]int{"a,a,a": nil, "a,a,b": {2}, "b,a,a": {0}, "a,b": {1}, "a,,": nil, ",a,b": nil} {
		s := quorum.Status{HasLeader: true}
		for i, cluster := range strings.Split(clusters, ",") {
			s.Voters = append(s.Voters, quorum.Member{Node: int32(i), Info: info{Cluster: cluster}.encode()})
		}
		var stopped []int
		for i, v := range s.Voters {
			s.Self, s.Leader = v, s.Voters[0]
			if checkCluster(infoOf(v).Cluster, s) != nil {
				stopped = append(stopped, i)
			}
		}
		if !slices.Equal(stopped, want) {
			t.Errorf("%s: nodes %v stop, not %v", clusters, stopped, want)
		}
	}
}

func TestDevRefusesQuorum(t *testing.T) {
	s := &server{isEmbedded: true}
	s.config.Data, s.config.Quorum.Listen = t.TempDir(), "127.0.0.1:0"
	if err := s.openStorage(t.Context()); !usererror.Is(err) || !strings.Contains(err.Error(), "run kcoord serve") {
		t.Error(err)
	}
}

func TestAwaitLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &quorumNode{roles: newRoles()}
		waits := func(want time.Duration) {
			t.Helper()
			began := time.Now()
			q.AwaitLeader(t.Context())
			if time.Since(began) != want {
				t.Errorf("waited %s, not %s", time.Since(began), want)
			}
		}
		time.AfterFunc(time.Second, func() { q.roles.begin(&q.roles.following, &role{}) })
		waits(time.Second)
		waits(0)
		q.roles.end(&q.roles.following)
		waits(maxElection)
		waits(0)
	})
}

// kafkajs and kafka_exporter add up the lists of all standbys, and send them no ApiVersions.
func TestStandbyListsNoGroups(t *testing.T) {
	t.Parallel()
	gateway := gatewayOf(startBroker(t, "cluster"))
	all := startQuorum(t, gateway, gateway)
	eventually(t, func() error {
		leader, _ := findLeader(t, all)
		return commit(t, leader, 8, "g", 1)
	})
	eventually(t, func() error {
		listed := 0
		for _, n := range all {
			resp := ask[*kmsg.ListGroupsResponse](t, n, 0, kmsg.NewPtrListGroupsRequest())
			listed += len(resp.Groups)
			if resp.ErrorCode != 0 {
				return kerr.ErrorForCode(resp.ErrorCode)
			}
		}
		return expect("the number of listed groups", listed, 1)
	})
}

// aiokafka lists groups at the brokers that one node names, but looks up their addresses in the Metadata of another.
func TestGatewaysListTheSameBrokers(t *testing.T) {
	t.Parallel()
	gateway := gatewayOf(startBroker(t, "cluster"))
	running := startQuorum(t, gateway, gateway, gateway)
	for range 2 {
		for _, n := range running {
			eventually(t, func() error {
				first := ask[*kmsg.MetadataResponse](t, running[0], 0, &kmsg.MetadataRequest{}).Brokers
				own := ask[*kmsg.MetadataResponse](t, n, 0, &kmsg.MetadataRequest{}).Brokers
				return errors.Join(expect("the number of brokers at "+n.Kafka, len(own), 1+len(running)), expect("the brokers", fmt.Sprint(own), fmt.Sprint(first)))
			})
		}
		leader, others := findLeader(t, running)
		others[0].Kill()
		running = append(others[1:], leader)
	}
}
