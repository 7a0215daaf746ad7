package access

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// probe is a test request: the broker authorizes it, and then finds nothing to do. The request versions in this file
// need Kafka 3.0, except UpdateFeatures, which needs 3.3.
type probe struct {
	// ask sends the request, and adds the error codes of the response to got.
	ask func(b Broker, names []string, got codes) error
	// denial is the error that a client without the right gets.
	denial *Denial
	// proofs are the codes that Kafka returns only after it has authorized the request. Other codes prove nothing: the
	// authorizer may have failed, or the client may be in the middle of a SASL exchange.
	proofs []int16
	// refusesEmpty is true if Kafka answers INVALID_REQUEST for an empty name, but only after it has checked the right. For an
	// empty name, that code therefore proves that the client has the right.
	refusesEmpty bool
	// isOptional is true for rights that Kafka 3 does not have. Any response that does not prove such a right counts as a denial,
	// and not as undecided: see the method proves.
	isOptional bool
}

// codes contains an error code for each name.
type codes map[string]int16

func (p probe) proves(name string, code int16) bool {
	return slices.Contains(p.proofs, code) || p.refusesEmpty && name == "" && code == kerr.InvalidRequest.Code
}

// Probes name this member and this partition, which do not exist.
const (
	nobody      = "kcoord-access-test"
	noPartition = math.MaxInt32
)

const probeTimeoutMillis = 5000

var (
	coordinatorProofs = []int16{0, kerr.NotCoordinator.Code, kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorLoadInProgress.Code}
	groupProofs       = append([]int16{kerr.UnknownMemberID.Code, kerr.GroupIDNotFound.Code, kerr.InvalidGroupID.Code, kerr.NonEmptyGroup.Code}, coordinatorProofs...)
	txnProofs         = append([]int16{kerr.InvalidProducerIDMapping.Code, kerr.TransactionalIDNotFound.Code}, coordinatorProofs...)
	partitionProofs   = []int16{kerr.UnknownTopicOrPartition.Code}
	successProofs     = []int16{0}
)

var (
	heartbeat            = probe{ask: askHeartbeat, denial: groupDenial, proofs: groupProofs}
	offsetFetch          = probe{ask: askOffsetFetch, denial: groupDenial, proofs: groupProofs}
	offsetDelete         = probe{ask: askOffsetDelete, denial: groupDenial, proofs: groupProofs}
	describeConfigs      = probe{ask: askDescribeConfigs, denial: groupDenial, proofs: successProofs, refusesEmpty: true, isOptional: true}
	alterConfigs         = probe{ask: askAlterConfigs, denial: groupDenial, proofs: successProofs, refusesEmpty: true, isOptional: true}
	endTxn               = probe{ask: askEndTxn, denial: txnDenial, proofs: txnProofs, refusesEmpty: true}
	describeTransactions = probe{ask: askDescribeTransactions, denial: txnDenial, proofs: txnProofs, refusesEmpty: true}
	produce              = probe{ask: askProduce, denial: topicDenial, proofs: partitionProofs}
	listOffsets          = probe{ask: askListOffsets, denial: topicDenial, proofs: partitionProofs}
	clusterOperations    = probe{ask: askClusterFor(kmsg.ACLOperationDescribe), denial: clusterDenial, proofs: successProofs}
	updateFeatures       = probe{ask: askUpdateFeatures, denial: clusterDenial, proofs: successProofs}

	// READ on a topic is tested with DescribeProducers first, because a Fetch gets an empty response if the consumer exceeds its
	// quota. Fetch is needed only for invalid topic names, which DescribeProducers refuses before it checks the right.
	describeProducers = probe{ask: askDescribeProducers, denial: topicDenial, proofs: partitionProofs}
	consumerFetch     = probe{ask: fetchAs(-1), denial: topicDenial, proofs: partitionProofs}

	// alterOperation is the fallback for the probe updateFeatures, which can fail with ZooKeeper, where only the controller
	// accepts UpdateFeatures. alterOperation is not tried first, because it needs DESCRIBE as well as ALTER.
	alterOperation = probe{ask: askClusterFor(kmsg.ACLOperationAlter), denial: clusterDenial, proofs: successProofs}

	// deleteOperation tests the DELETE right on many groups with one request. That matters because a DeleteGroups request may
	// name hundreds of groups, and the probe offsetDelete needs a request for each group.
	deleteOperation = probe{ask: grantsByOperations(kmsg.ACLOperationDelete), denial: groupDenial, proofs: successProofs}

	// replicaFetch tests CLUSTER_ACTION: a replica's Fetch needs that right, and no right on the topic. WriteTxnMarkers cannot
	// serve as the test, because ALTER is enough for it too.
	replicaFetch = probe{ask: fetchAs(math.MaxInt32), denial: topicDenial, proofs: partitionProofs}
)

func send[R kmsg.Response](b Broker, req kmsg.Request) (none R, err error) {
	resp, err := b.Ask(req)
	if err != nil {
		return none, err
	}
	return resp.(R), nil
}

func askHeartbeat(b Broker, groups []string, got codes) error {
	for _, group := range groups {
		resp, err := send[*kmsg.HeartbeatResponse](b, &kmsg.HeartbeatRequest{Version: 2, Group: group, Generation: -1, MemberID: nobody})
		if err != nil {
			return err
		}
		got[group] = resp.ErrorCode
	}
	return nil
}

func askOffsetFetch(b Broker, groups []string, got codes) error {
	req := &kmsg.OffsetFetchRequest{Version: 8}
	for _, group := range groups {
		noTopics := []kmsg.OffsetFetchRequestGroupTopic{} // nil would stand for all topics
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: group, Topics: noTopics})
	}
	resp, err := send[*kmsg.OffsetFetchResponse](b, req)
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		got[g.Group] = g.ErrorCode
	}
	return nil
}

func askOffsetDelete(b Broker, groups []string, got codes) error {
	for _, group := range groups {
		resp, err := send[*kmsg.OffsetDeleteResponse](b, &kmsg.OffsetDeleteRequest{Group: group})
		if err != nil {
			return err
		}
		got[group] = resp.ErrorCode
	}
	return nil
}

func askDescribeConfigs(b Broker, groups []string, got codes) error {
	req := &kmsg.DescribeConfigsRequest{Version: 2}
	for _, group := range groups {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, ConfigNames: []string{nobody},
		})
	}
	resp, err := send[*kmsg.DescribeConfigsResponse](b, req)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		got[r.ResourceName] = r.ErrorCode
	}
	return nil
}

func askAlterConfigs(b Broker, groups []string, got codes) error {
	req := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true}
	for _, group := range groups {
		req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group})
	}
	resp, err := send[*kmsg.IncrementalAlterConfigsResponse](b, req)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		got[r.ResourceName] = r.ErrorCode
	}
	return nil
}

func askEndTxn(b Broker, ids []string, got codes) error {
	for _, id := range ids {
		resp, err := send[*kmsg.EndTxnResponse](b, &kmsg.EndTxnRequest{Version: 2, TransactionalID: id, ProducerID: -1, ProducerEpoch: -1})
		if err != nil {
			return err
		}
		got[id] = resp.ErrorCode
	}
	return nil
}

func askDescribeTransactions(b Broker, ids []string, got codes) error {
	resp, err := send[*kmsg.DescribeTransactionsResponse](b, &kmsg.DescribeTransactionsRequest{TransactionalIDs: ids})
	if err != nil {
		return err
	}
	for _, t := range resp.TransactionStates {
		got[t.TransactionalID] = t.ErrorCode
	}
	return nil
}

func askDescribeProducers(b Broker, topics []string, got codes) error {
	req := &kmsg.DescribeProducersRequest{}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: []int32{noPartition}})
	}
	resp, err := send[*kmsg.DescribeProducersResponse](b, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			got[t.Topic] = p.ErrorCode
		}
	}
	return nil
}

// fetchAs returns a function that sends a Fetch with the given replica id. The id -1 stands for a consumer.
func fetchAs(replica int32) func(Broker, []string, codes) error {
	return func(b Broker, topics []string, got codes) error {
		req := &kmsg.FetchRequest{Version: 6, ReplicaID: replica} // the last version without sessions
		for _, topic := range topics {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{Partition: noPartition}}})
		}
		resp, err := send[*kmsg.FetchResponse](b, req)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				got[t.Topic] = p.ErrorCode
			}
		}
		return nil
	}
}

func askProduce(b Broker, topics []string, got codes) error {
	req := &kmsg.ProduceRequest{Version: 7, Acks: 1, TimeoutMillis: probeTimeoutMillis}
	partitions := []kmsg.ProduceRequestTopicPartition{{Partition: noPartition, Records: []byte{}}}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: topic, Partitions: partitions})
	}
	resp, err := send[*kmsg.ProduceResponse](b, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			got[t.Topic] = p.ErrorCode
		}
	}
	return nil
}

// askListOffsets tests DESCRIBE. Metadata would work too, but its response lists all partitions.
func askListOffsets(b Broker, topics []string, got codes) error {
	req := &kmsg.ListOffsetsRequest{Version: 3, ReplicaID: -1}
	partitions := []kmsg.ListOffsetsRequestTopicPartition{{Partition: noPartition, Timestamp: -1}}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: partitions})
	}
	resp, err := send[*kmsg.ListOffsetsResponse](b, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			got[t.Topic] = p.ErrorCode
		}
	}
	return nil
}

// askClusterFor returns a function that tests whether an operation on the cluster resource is allowed. The broker can answer this
// test without asking the controller.
func askClusterFor(operation kmsg.ACLOperation) func(Broker, []string, codes) error {
	return func(b Broker, _ []string, got codes) error {
		req := &kmsg.MetadataRequest{Version: 8, Topics: []kmsg.MetadataRequestTopic{}, IncludeClusterAuthorizedOperations: true}
		resp, err := send[*kmsg.MetadataResponse](b, req)
		switch {
		case err != nil:
			return err
		case resp.AuthorizedOperations < 0: // the request has failed
		case resp.AuthorizedOperations&(1<<operation) != 0:
			got[Cluster] = 0
		default:
			got[Cluster] = clusterDenial.Code
		}
		return nil
	}
}

func askUpdateFeatures(b Broker, _ []string, got codes) error {
	resp, err := send[*kmsg.UpdateFeaturesResponse](b, &kmsg.UpdateFeaturesRequest{Version: 1, TimeoutMillis: probeTimeoutMillis, ValidateOnly: true})
	if err != nil {
		return err
	}
	got[Cluster] = resp.ErrorCode
	return nil
}
