package controller

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/quorum"
)

const (
	// metadataTopic is Kafka's name for the log of a quorum.
	metadataTopic = "__cluster_metadata"
	// kraftVersion is the feature that has level 1 if the voters can change.
	kraftVersion = "kraft.version"

	// observerSession is how long Kafka keeps listing an observer in DescribeQuorum after the observer's last fetch.
	observerSession = 5 * time.Minute

	// The endpoint types of DescribeCluster.
	brokerEndpoints     = 1
	controllerEndpoints = 2
)

func (s *session) apiVersions(version int16) kmsg.Response {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ApiKeys, resp.FinalizedFeaturesEpoch = s.apis(), 0
	if version >= 4 { // older clients fail on a range that begins with 0 (KAFKA-17011)
		resp.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{{Name: kraftVersion, MaxVersion: 1}}
	}
	if !s.replica.Status().Static {
		resp.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: kraftVersion, MinVersionLevel: 1, MaxVersionLevel: 1}}
	}
	return resp
}

func (s *session) describeCluster(req *kmsg.DescribeClusterRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeClusterResponse()
	if req.EndpointType != controllerEndpoints {
		resp.ErrorMessage = new("this is the quorum port of kcoord, which describes only controllers: use --bootstrap-controller")
		switch {
		case req.Version == 0:
			resp.ErrorCode = kerr.InvalidRequest.Code
		case req.EndpointType == brokerEndpoints:
			resp.ErrorCode = kerr.MismatchedEndpointType.Code
		default:
			resp.ErrorCode = kerr.UnsupportedEndpointType.Code
		}
		return resp
	}
	status := s.replica.Status()
	// Kafka's tool gives up if there is no controller. So during an election this node names itself. The tool then gets
	// NOT_LEADER_OR_FOLLOWER, and asks again.
	leader := status.Self
	if status.HasLeader {
		leader = status.Leader
	}
	resp.EndpointType, resp.ClusterID, resp.ControllerID = controllerEndpoints, s.clusterID, leader.Node
	listed := map[int32]bool{} // lists each node once, although a node with a new disk counts as two members
	observers := slices.DeleteFunc(slices.Clone(status.Observers), func(m quorum.Member) bool { return m.IsGone })
	for _, m := range slices.Concat([]quorum.Member{leader, status.Self}, status.Voters, observers) {
		if e, ok := m.Endpoint(ListenerName); ok && !listed[m.Node] {
			listed[m.Node] = true
			resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: m.Node, Host: e.Host, Port: int32(e.Port)})
		}
	}
	return resp
}

func (s *session) describeQuorum(ctx context.Context, req *kmsg.DescribeQuorumRequest) kmsg.Response {
	if t := req.Topics; len(t) != 1 || t[0].Topic != metadataTopic || len(t[0].Partitions) != 1 || t[0].Partitions[0].Partition != 0 {
		return refusePartitions(req, kerr.UnknownTopicOrPartition)
	}
	d, err := s.replica.Describe(ctx)
	if err != nil {
		return refusePartitions(req, kerr.NotLeaderForPartition)
	}
	d.Observers = slices.DeleteFunc(d.Observers, func(p quorum.Progress) bool { return p.IsGone && time.Since(p.LastFetch) > observerSession })
	resp := kmsg.NewPtrDescribeQuorumResponse()
	resp.Topics = []kmsg.DescribeQuorumResponseTopic{{Topic: metadataTopic, Partitions: []kmsg.DescribeQuorumResponseTopicPartition{{
		LeaderID: d.Leader, LeaderEpoch: int32(d.Term), HighWatermark: d.HighWatermark,
		CurrentVoters: replicaStates(d.Voters), Observers: replicaStates(d.Observers),
	}}}}
	for _, voter := range d.Voters {
		node := kmsg.DescribeQuorumResponseNode{NodeID: voter.Node}
		for _, e := range voter.Endpoints {
			node.Listeners = append(node.Listeners, kmsg.DescribeQuorumResponseNodeListener{Name: e.Name, Host: e.Host, Port: e.Port})
		}
		resp.Nodes = append(resp.Nodes, node)
	}
	return resp
}

// refusePartitions returns the same error for each partition of a request.
func refusePartitions(req *kmsg.DescribeQuorumRequest, err *kerr.Error) kmsg.Response {
	resp := kmsg.NewPtrDescribeQuorumResponse()
	for _, t := range req.Topics {
		topic := kmsg.DescribeQuorumResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.DescribeQuorumResponseTopicPartition{Partition: p.Partition, ErrorCode: err.Code})
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

func replicaStates(members []quorum.Progress) (states []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) {
	for _, m := range members {
		states = append(states, kmsg.DescribeQuorumResponseTopicPartitionReplicaState{
			ReplicaID: m.Node, ReplicaDirectoryID: m.Directory, LogEndOffset: m.End,
			LastFetchTimestamp: timestamp(m.LastFetch), LastCaughtUpTimestamp: timestamp(m.LastCaughtUp),
		})
	}
	return states
}

func timestamp(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return t.UnixMilli()
}
