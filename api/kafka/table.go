package kafka

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/brokergroups"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/internal/groups"
	"github.com/kcoord/kcoord/api/kafka/internal/offsets"
	"github.com/kcoord/kcoord/api/kafka/internal/txns"
)

// kafkaNames converts API names from the spelling of package kmsg to Kafka's spelling.
var kafkaNames = strings.NewReplacer("ACLs", "Acls", "ISR", "Isr", "SASL", "Sasl", "SCRAM", "Scram", "ProducerID", "ProducerId", "PartitionAssignments", "PartitionReassignments")

// apiName returns the name of an API in Kafka's metrics and documentation.
func apiName(key kmsg.Key) string { return kafkaNames.Replace(key.Name()) }

// served returns the dispatch table, with all APIs that kcoord serves. kcoord announces no other APIs. See opaque.go for how it
// handles requests to those other APIs.
func served() []call.API {
	apis := []call.API{
		{Key: kmsg.Produce, Current: 3, Max: 13, Route: routeProduce},
		{Key: kmsg.Fetch, Current: 4, Max: 18, Polls: true},
		{Key: kmsg.ListOffsets, Current: 1, Max: 11},
		{Key: kmsg.Metadata, Max: 13},
		{Key: kmsg.FindCoordinator, Max: 6, Handle: onDirect((*directConn).findCoordinator)},
		{Key: kmsg.SASLHandshake, Max: 1}, // see saslAPIs
		{Key: kmsg.ApiVersions, Max: 5, Handle: onDirect((*directConn).apiVersions)},
		{Key: kmsg.CreateTopics, Current: 2, Max: 7, Topics: true},
		{Key: kmsg.DeleteTopics, Current: 1, Max: 6, Topics: true, Deletes: true},
		{Key: kmsg.DeleteRecords, Max: 2},
		{Key: kmsg.OffsetForLeaderEpoch, Current: 2, Max: 4},
		{Key: kmsg.DescribeACLs, Current: 1, Max: 3},
		{Key: kmsg.CreateACLs, Current: 1, Max: 3},
		{Key: kmsg.DeleteACLs, Current: 1, Max: 3},
		{Key: kmsg.DescribeConfigs, Current: 1, Max: 4},
		{Key: kmsg.AlterConfigs, Max: 2},
		{Key: kmsg.AlterReplicaLogDirs, Current: 1, Max: 2},
		{Key: kmsg.DescribeLogDirs, Current: 1, Max: 5},
		{Key: kmsg.SASLAuthenticate, Max: 2}, // see saslAPIs
		{Key: kmsg.CreatePartitions, Max: 3, Topics: true},
		{Key: kmsg.CreateDelegationToken, Current: 1, Max: 3},
		{Key: kmsg.RenewDelegationToken, Current: 1, Max: 2},
		{Key: kmsg.ExpireDelegationToken, Current: 1, Max: 2},
		{Key: kmsg.DescribeDelegationToken, Current: 1, Max: 3},
		{Key: kmsg.ElectLeaders, Max: 2},
		{Key: kmsg.IncrementalAlterConfigs, Max: 1},
		{Key: kmsg.AlterPartitionAssignments, Max: 1},
		{Key: kmsg.ListPartitionReassignments, Max: 0},
		{Key: kmsg.DescribeClientQuotas, Max: 1},
		{Key: kmsg.AlterClientQuotas, Max: 1},
		{Key: kmsg.DescribeUserSCRAMCredentials, Max: 0},
		{Key: kmsg.AlterUserSCRAMCredentials, Max: 0},
		{Key: kmsg.DescribeQuorum, Max: 2},
		{Key: kmsg.UpdateFeatures, Max: 2, Handle: onDirect((*directConn).updateClusterFeatures), Parks: true},
		{Key: kmsg.DescribeCluster, Max: 2},
		{Key: kmsg.DescribeProducers, Max: 0},
		{Key: kmsg.UnregisterBroker, Max: 0},
		{Key: kmsg.GetTelemetrySubscriptions, Max: 0, Optional: true},
		{Key: kmsg.PushTelemetry, Max: 0, Optional: true},
		{Key: kmsg.ListConfigResources, Max: 1},
		{Key: kmsg.DescribeTopicPartitions, Max: 0},
		{Key: kmsg.AddRaftVoter, Max: 1},
		{Key: kmsg.RemoveRaftVoter, Max: 0},
		{Key: kmsg.UnregisterController, Max: 0},
	}
	for _, a := range slices.Concat(groups.APIs, offsets.APIs, txns.APIs, brokergroups.APIs) {
		isForEachBroker := a.Key == kmsg.ListGroups || a.Key == kmsg.ListTransactions || a.Key == kmsg.WriteTxnMarkers
		a.IsForCoordinator = a.Handle != nil && !isForEachBroker
		a.IsForTxn = slices.ContainsFunc(txns.APIs, func(t call.API) bool { return t.Key == a.Key })
		apis = append(apis, a)
	}
	for _, a := range opaqueAPIs {
		a.IsOpaque = true
		apis = append(apis, a)
	}
	slices.SortFunc(apis, func(a, b call.API) int { return cmp.Compare(a.Key, b.Key) })
	for i := range apis {
		apis[i].Flexible = flexibleSince(apis[i].Key, apis[i].Max)
	}
	return apis
}

// withoutBrokerGroups removes the APIs of streams and share groups, because an embedded broker owns no groups.
func withoutBrokerGroups(apis []call.API) []call.API {
	return slices.DeleteFunc(apis, func(a call.API) bool {
		return slices.ContainsFunc(brokergroups.APIs, func(b call.API) bool { return a.Key == b.Key })
	})
}

// flexibleSince returns the first flexible version of an API, from kmsg's copy of Kafka's definitions.
func flexibleSince(key kmsg.Key, maxVersion int16) int16 {
	req := key.Request()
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

var errNotDirect = errors.New("a follower has relayed a request that needs the client's own connection")

// onDirect returns the handler of an API that concerns the client's socket or its port, and so needs more than call.Conn.
func onDirect(handle func(*directConn, *call.Call, []byte) error) call.Handler {
	return func(k *call.Call, body []byte) error {
		if c, isDirect := k.Conn.(*directConn); isDirect {
			return handle(c, k, body)
		}
		return errNotDirect
	}
}
