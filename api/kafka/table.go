package kafka

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/proxy"
)

// api is a line of the dispatch table. The comment of each flag says what the flag means if it is set.
type api struct {
	key      int16
	min, max int16 // the first and last version that kcoord serves
	current  int16 // the first version that Kafka 4 serves; only old clients send earlier ones (KIP-896)
	flexible int16 // the first version whose header has tags

	// handle decodes a request, passes it to the coordinator and sets the function that builds the response. An error
	// closes the connection. nil: the broker answers all requests.
	handle func(*call, []byte) error
	// pipelined: the connection's next request does not wait for the response.
	pipelined bool
	// parks: the request may be parked. A shutdown does not wait for it.
	parks bool
	// polls: the broker may wait for records before it answers. A shutdown does not wait for the answer, because the
	// client asks again.
	polls bool
	// route reads the first bytes of a request to find out who handles it. It returns false if it needs more bytes.
	// nil: all requests of the API are handled in the same way.
	route func(version int16, body []byte) (route, bool)
	// routeByAll: route gets the whole request.
	routeByAll bool
	// topics: the request may change the broker's topics.
	topics bool
	// deletes: the request may delete topics.
	deletes bool
	// optional: some brokers do not have the API. It is announced only if the broker announces it.
	optional bool
	// unannounced: kcoord only reports missing rights and other errors. Without authorization, it does not serve the API.
	unannounced bool
}

// kafkaNames replaces the spelling of names in package kmsg by Kafka's spelling.
var kafkaNames = strings.NewReplacer("ACLs", "Acls", "SASL", "Sasl", "SCRAM", "Scram", "ProducerID", "ProducerId", "PartitionAssignments", "PartitionReassignments")

// apiName returns the name of an API in Kafka's metrics and documentation.
func apiName(key int16) string { return kafkaNames.Replace(kmsg.NameForKey(key)) }

// served returns the dispatch table, with all APIs that kcoord serves. Other APIs are not announced, and a request for
// them closes its connection, as in Kafka:
//
//   - the APIs of share and streams groups (76–79, 83–93), because kcoord has only classic groups so far;
//   - the APIs that only brokers and controllers use.
//
// Produce has fewer versions with transaction version 1, because its latest versions need transaction version 2.
func served(transactionVersion int16) []api {
	apis := []api{
		{key: 0, min: 0, current: 3, max: 13, route: routeProduce},
		{key: 1, min: 0, current: 4, max: 18, polls: true}, // Fetch
		{key: 2, min: 0, current: 1, max: 11},              // ListOffsets
		{key: 3, min: 0, max: 13},                          // Metadata
		{key: 8, min: 0, current: 2, max: 10, handle: (*call).offsetCommit, pipelined: true},
		{key: 9, min: 0, current: 1, max: 10, handle: (*call).offsetFetch, pipelined: true},
		{key: 10, min: 0, max: 6, handle: (*call).findCoordinator},
		{key: 11, min: 0, max: 9, handle: (*call).joinGroup, parks: true},
		{key: 12, min: 0, max: 4, handle: (*call).heartbeat, pipelined: true},
		{key: 13, min: 0, max: 5, handle: (*call).leaveGroup},
		{key: 14, min: 0, max: 5, handle: (*call).syncGroup, parks: true},
		{key: 15, min: 0, max: 6, handle: (*call).describeGroups},
		{key: 16, min: 0, max: 5, handle: (*call).listGroups},
		{key: 17, min: 0, max: 1}, // SaslHandshake; see saslAPIs
		{key: 18, min: 0, max: 5, handle: (*call).apiVersions},
		{key: 19, min: 0, current: 2, max: 7, topics: true},                // CreateTopics
		{key: 20, min: 0, current: 1, max: 6, topics: true, deletes: true}, // DeleteTopics
		{key: 21, min: 0, max: 2},                                          // DeleteRecords
		{key: 22, min: 0, max: 5, route: routeInitProducerID, routeByAll: true, handle: (*call).initProducerID, pipelined: true},
		{key: 23, min: 0, current: 2, max: 4}, // OffsetForLeaderEpoch
		{key: 24, min: 0, max: 5, handle: (*call).addPartitionsToTxn},
		{key: 25, min: 0, max: 4, handle: (*call).addOffsetsToTxn},
		{key: 26, min: 0, max: 5, handle: (*call).endTxn},
		{key: 27, min: 1, max: 2, route: routeWriteTxnMarkers, routeByAll: true, handle: (*call).writeTxnMarkers},
		{key: 28, min: 0, max: 6, handle: (*call).txnOffsetCommit},
		{key: 29, min: 0, current: 1, max: 3},   // DescribeAcls
		{key: 30, min: 0, current: 1, max: 3},   // CreateAcls
		{key: 31, min: 0, current: 1, max: 3},   // DeleteAcls
		{key: 32, min: 0, current: 1, max: 4},   // DescribeConfigs
		{key: 33, min: 0, max: 2},               // AlterConfigs
		{key: 34, min: 0, current: 1, max: 2},   // AlterReplicaLogDirs
		{key: 35, min: 0, current: 1, max: 5},   // DescribeLogDirs
		{key: 36, min: 0, max: 2},               // SaslAuthenticate
		{key: 37, min: 0, max: 3, topics: true}, // CreatePartitions
		{key: 38, min: 0, current: 1, max: 3},   // CreateDelegationToken
		{key: 39, min: 0, current: 1, max: 2},   // RenewDelegationToken
		{key: 40, min: 0, current: 1, max: 2},   // ExpireDelegationToken
		{key: 41, min: 0, current: 1, max: 3},   // DescribeDelegationToken
		{key: 42, min: 0, max: 3, handle: (*call).deleteGroups},
		{key: 43, min: 0, max: 2}, // ElectLeaders
		{key: 44, min: 0, max: 1}, // IncrementalAlterConfigs
		{key: 45, min: 0, max: 1}, // AlterPartitionReassignments
		{key: 46, min: 0, max: 0}, // ListPartitionReassignments
		{key: 47, min: 0, max: 0, handle: (*call).offsetDelete},
		{key: 48, min: 0, max: 1}, // DescribeClientQuotas
		{key: 49, min: 0, max: 1}, // AlterClientQuotas
		{key: 50, min: 0, max: 0}, // DescribeUserScramCredentials
		{key: 51, min: 0, max: 0}, // AlterUserScramCredentials
		{key: 55, min: 0, max: 2}, // DescribeQuorum
		{key: 57, min: 0, max: 2, handle: (*call).updateFeatures, parks: true},
		{key: 60, min: 0, max: 2}, // DescribeCluster
		{key: 61, min: 0, max: 0}, // DescribeProducers
		{key: 64, min: 0, max: 0}, // UnregisterBroker
		{key: 65, min: 0, max: 0, handle: (*call).describeTransactions},
		{key: 66, min: 0, max: 2, handle: (*call).listTransactions},
		{key: 68, min: 0, max: 1, handle: (*call).consumerGroupHeartbeat, unannounced: true},
		{key: 69, min: 0, max: 1, handle: (*call).consumerGroupDescribe, unannounced: true},
		{key: 71, min: 0, max: 0, optional: true}, // GetTelemetrySubscriptions
		{key: 72, min: 0, max: 0, optional: true}, // PushTelemetry
		{key: 74, min: 0, max: 1},                 // ListConfigResources
		{key: 75, min: 0, max: 0},                 // DescribeTopicPartitions
		{key: 80, min: 0, max: 1},                 // AddRaftVoter
		{key: 81, min: 0, max: 0},                 // RemoveRaftVoter
		{key: 94, min: 0, max: 0},                 // UnregisterController
	}
	if transactionVersion < 2 {
		apis[0].max = proxy.MaxProduceOfTV1
	}
	for i := range apis {
		apis[i].flexible = flexibleSince(apis[i].key, apis[i].max)
	}
	return apis
}

// flexibleSince returns the first flexible version of an API, from kmsg's copy of Kafka's definitions.
func flexibleSince(key, maxVersion int16) int16 {
	req := kmsg.RequestForKey(key)
	if req == nil {
		return 0 // not used: the broker answers this API
	}
	for v := int16(0); v <= maxVersion; v++ {
		req.SetVersion(v)
		if req.IsFlexible() {
			return v
		}
	}
	return maxVersion + 1
}

// isLocal reports whether kcoord answers all requests of an API.
func (a *api) isLocal() bool { return a.handle != nil && a.route == nil }
