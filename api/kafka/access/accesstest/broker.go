// Package accesstest has requests that need rights, and a fake broker that answers the test requests of package access.
package accesstest

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Principal is the principal of all clients.
const Principal = "User:alice"

const cluster = "kafka-cluster"

const none int16 = 0

var (
	clusterDenied = kerr.ClusterAuthorizationFailed.Code
	groupDenied   = kerr.GroupAuthorizationFailed.Code
	topicDenied   = kerr.TopicAuthorizationFailed.Code
	txnDenied     = kerr.TransactionalIDAuthorizationFailed.Code
)

// Broker is a fake broker that chooses the error code for a resource name. The arguments allowed and denied are the codes that
// Kafka returns to a client with and without the right.
type Broker func(name string, allowed, denied int16) int16

// Allowing returns a broker that grants all rights on some names, and no rights on the others.
func Allowing(isAllowed func(name string) bool) Broker {
	return func(name string, allowed, denied int16) int16 {
		if isAllowed(name) {
			return allowed
		}
		return denied
	}
}

// Failing returns a broker that answers everything with the same code.
func Failing(code int16) Broker { return func(string, int16, int16) int16 { return code } }

// Ask implements access.Broker.
func (b Broker) Ask(req kmsg.Request) (kmsg.Response, error) {
	resp := req.ResponseKind()
	switch out := resp.(type) {
	case *kmsg.HeartbeatResponse:
		out.ErrorCode = b(req.(*kmsg.HeartbeatRequest).Group, kerr.UnknownMemberID.Code, groupDenied)
	case *kmsg.OffsetDeleteResponse:
		out.ErrorCode = b(req.(*kmsg.OffsetDeleteRequest).Group, kerr.GroupIDNotFound.Code, groupDenied)
	case *kmsg.EndTxnResponse:
		out.ErrorCode = b(req.(*kmsg.EndTxnRequest).TransactionalID, kerr.InvalidProducerIDMapping.Code, txnDenied)
	case *kmsg.UpdateFeaturesResponse:
		out.ErrorCode = b(cluster, none, clusterDenied)
	case *kmsg.CreateDelegationTokenResponse:
		out.ErrorCode, out.PrincipalType, out.PrincipalName = b("", kerr.InvalidPrincipalType.Code, kerr.InvalidPrincipalType.Code), "User", "alice"
	case *kmsg.FindCoordinatorResponse, *kmsg.DescribeGroupsResponse: // an empty response, as if another broker coordinated all groups
	case *kmsg.MetadataResponse:
		if operations, ok := map[int16]int32{none: 1 << kmsg.ACLOperationDescribe, clusterDenied: 0}[b(cluster, none, clusterDenied)]; ok {
			out.AuthorizedOperations = operations
		}
	default:
		return resp, b.answerNames(req, resp)
	}
	return resp, nil
}

func (b Broker) answerNames(req kmsg.Request, resp kmsg.Response) error {
	switch out := resp.(type) {
	case *kmsg.OffsetFetchResponse:
		for _, g := range req.(*kmsg.OffsetFetchRequest).Groups {
			out.Groups = append(out.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: b(g.Group, kerr.NotCoordinator.Code, groupDenied)})
		}
	case *kmsg.DescribeTransactionsResponse:
		for _, id := range req.(*kmsg.DescribeTransactionsRequest).TransactionalIDs {
			out.TransactionStates = append(out.TransactionStates, kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: b(id, kerr.TransactionalIDNotFound.Code, txnDenied)})
		}
	case *kmsg.DescribeConfigsResponse:
		for _, r := range req.(*kmsg.DescribeConfigsRequest).Resources {
			out.Resources = append(out.Resources, kmsg.DescribeConfigsResponseResource{ResourceName: r.ResourceName, ErrorCode: b(r.ResourceName, none, groupDenied)})
		}
	case *kmsg.IncrementalAlterConfigsResponse:
		for _, r := range req.(*kmsg.IncrementalAlterConfigsRequest).Resources {
			out.Resources = append(out.Resources, kmsg.IncrementalAlterConfigsResponseResource{ResourceName: r.ResourceName, ErrorCode: b(r.ResourceName, none, groupDenied)})
		}
	default:
		return b.answerTopics(req, resp)
	}
	return nil
}

func (b Broker) answerTopics(req kmsg.Request, resp kmsg.Response) error {
	switch out := resp.(type) {
	case *kmsg.DescribeProducersResponse:
		for _, t := range req.(*kmsg.DescribeProducersRequest).Topics {
			partitions := []kmsg.DescribeProducersResponseTopicPartition{{ErrorCode: b(t.Topic, kerr.UnknownTopicOrPartition.Code, topicDenied)}}
			out.Topics = append(out.Topics, kmsg.DescribeProducersResponseTopic{Topic: t.Topic, Partitions: partitions})
		}
	case *kmsg.FetchResponse:
		for _, t := range req.(*kmsg.FetchRequest).Topics {
			partitions := []kmsg.FetchResponseTopicPartition{{ErrorCode: b(t.Topic, kerr.UnknownTopicOrPartition.Code, topicDenied)}}
			out.Topics = append(out.Topics, kmsg.FetchResponseTopic{Topic: t.Topic, Partitions: partitions})
		}
	case *kmsg.ProduceResponse:
		for _, t := range req.(*kmsg.ProduceRequest).Topics {
			partitions := []kmsg.ProduceResponseTopicPartition{{ErrorCode: b(t.Topic, kerr.UnknownTopicOrPartition.Code, topicDenied)}}
			out.Topics = append(out.Topics, kmsg.ProduceResponseTopic{Topic: t.Topic, Partitions: partitions})
		}
	case *kmsg.ListOffsetsResponse:
		for _, t := range req.(*kmsg.ListOffsetsRequest).Topics {
			partitions := []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: b(t.Topic, kerr.UnknownTopicOrPartition.Code, topicDenied)}}
			out.Topics = append(out.Topics, kmsg.ListOffsetsResponseTopic{Topic: t.Topic, Partitions: partitions})
		}
	default:
		return fmt.Errorf("accesstest: %s is not a test request", kmsg.NameForKey(req.Key()))
	}
	return nil
}
