package hostacl

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// need is a right that a request needs on the resources that it names.
type need struct {
	right
	orOnCluster kmsg.ACLOperation // an operation on the cluster that suffices in place of the right; 0 if there is none
	isOnAll     bool              // the response can have resources that the request does not name, and Filter cannot remove them
}

func on(resource kmsg.ACLResourceType, op kmsg.ACLOperation) need {
	return need{right: right{resource, op}}
}

func onAll(resource kmsg.ACLResourceType, op kmsg.ACLOperation) need {
	return need{right: right{resource, op}, isOnAll: true}
}

func (n need) or(op kmsg.ACLOperation) need {
	n.orOnCluster = op
	return n
}

// asBroker is the right that is required for APIs without an entry in needs. Only brokers use those APIs.
var asBroker = []need{on(cluster, clusterAction)}

// creation is the right to create a topic.
var creation = on(topic, create).or(create)

// needs has the rights that Kafka checks for each API. needsOf adds those that depend on the request, and the table shown has
// those that decide what a response contains.
var needs = map[kmsg.Key][]need{
	// These need no right.
	kmsg.ApiVersions: nil, kmsg.SASLHandshake: nil, kmsg.SASLAuthenticate: nil, kmsg.DescribeCluster: nil,
	kmsg.GetTelemetrySubscriptions: nil, kmsg.PushTelemetry: nil, kmsg.RenewDelegationToken: nil, kmsg.ExpireDelegationToken: nil,

	// The handlers of FindCoordinator and Metadata check the ACLs themselves, and answer with Kafka's errors. Metadata still has
	// needs here, for the request versions that its handler cannot decode.
	kmsg.FindCoordinator: nil,
	kmsg.Metadata:        {on(topic, describe), creation},

	kmsg.Produce:                 {on(topic, write), on(txn, write)},
	kmsg.Fetch:                   {on(topic, read).or(clusterAction)},
	kmsg.ListOffsets:             {on(topic, describe)},
	kmsg.OffsetForLeaderEpoch:    {on(topic, describe).or(clusterAction)},
	kmsg.DescribeProducers:       {on(topic, read)},
	kmsg.DescribeTopicPartitions: {on(topic, describe)},
	kmsg.CreateTopics:            {creation},
	kmsg.CreatePartitions:        {on(topic, alter)},
	kmsg.DeleteTopics:            {on(topic, remove).or(remove), on(topic, describe).or(remove)},
	kmsg.DeleteRecords:           {on(topic, remove)},

	kmsg.DescribeConfigs:         {on(topic, describeConfigs), on(group, describeConfigs), on(cluster, describeConfigs)},
	kmsg.AlterConfigs:            {on(topic, alterConfigs), on(group, alterConfigs), on(cluster, alterConfigs)},
	kmsg.IncrementalAlterConfigs: {on(topic, alterConfigs), on(group, alterConfigs), on(cluster, alterConfigs)},

	kmsg.JoinGroup:              {on(group, read)},
	kmsg.SyncGroup:              {on(group, read)},
	kmsg.Heartbeat:              {on(group, read)},
	kmsg.LeaveGroup:             {on(group, read)},
	kmsg.ConsumerGroupHeartbeat: {on(group, read), on(topic, describe)},
	kmsg.OffsetCommit:           {on(group, read), on(topic, read)},
	kmsg.OffsetFetch:            {on(group, describe), on(topic, describe)},
	kmsg.OffsetDelete:           {on(group, remove), on(topic, read)},
	kmsg.DescribeGroups:         {on(group, describe)},
	kmsg.ConsumerGroupDescribe:  {on(group, describe)},
	kmsg.DeleteGroups:           {on(group, remove)},
	kmsg.ListGroups:             nil,

	kmsg.StreamsGroupHeartbeat:                 {on(group, read), on(topic, describe)},
	kmsg.StreamsGroupTopologyDescriptionUpdate: {on(group, read)},
	kmsg.StreamsGroupDescribe:                  {on(group, describe)},
	kmsg.ShareGroupHeartbeat:                   {on(group, read), on(topic, describe)},
	kmsg.ShareGroupDescribe:                    {on(group, describe)},
	kmsg.ShareFetch:                            {on(group, read), on(topic, read)},
	kmsg.ShareAcknowledge:                      {on(group, read), on(topic, read)},
	kmsg.DescribeShareGroupOffsets:             {on(group, describe), on(topic, describe)},
	kmsg.AlterShareGroupOffsets:                {on(group, read), on(topic, read)},
	kmsg.DeleteShareGroupOffsets:               {on(group, remove), on(topic, read)},

	kmsg.InitProducerID:       {on(txn, write)},
	kmsg.AddPartitionsToTxn:   {on(txn, write), on(topic, write)},
	kmsg.AddOffsetsToTxn:      {on(txn, write), on(group, read)},
	kmsg.TxnOffsetCommit:      {on(txn, write), on(group, read), on(topic, read)},
	kmsg.EndTxn:               {on(txn, write)},
	kmsg.DescribeTransactions: {on(txn, describe)},
	kmsg.ListTransactions:     nil,
	kmsg.WriteTxnMarkers:      {on(cluster, clusterAction).or(alter)},

	kmsg.CreateDelegationToken:   {on(user, createTokens)},
	kmsg.DescribeDelegationToken: {onAll(token, describe), onAll(user, describeTokens)},

	kmsg.DescribeACLs:                 {on(cluster, describe)},
	kmsg.DescribeLogDirs:              {on(cluster, describe)},
	kmsg.DescribeQuorum:               {on(cluster, describe)},
	kmsg.DescribeUserSCRAMCredentials: {on(cluster, describe)},
	kmsg.ListPartitionReassignments:   {on(cluster, describe)},
	kmsg.DescribeClientQuotas:         {on(cluster, describeConfigs)},
	kmsg.ListConfigResources:          {on(cluster, describeConfigs)},
	kmsg.AlterClientQuotas:            {on(cluster, alterConfigs)},
	kmsg.CreateACLs:                   {on(cluster, alter)},
	kmsg.DeleteACLs:                   {on(cluster, alter)},
	kmsg.AlterReplicaLogDirs:          {on(cluster, alter)},
	kmsg.AlterPartitionAssignments:    {on(cluster, alter)},
	kmsg.AlterUserSCRAMCredentials:    {on(cluster, alter)},
	kmsg.ElectLeaders:                 {on(cluster, alter)},
	kmsg.UpdateFeatures:               {on(cluster, alter)},
	kmsg.UnregisterBroker:             {on(cluster, alter)},
	kmsg.UnregisterController:         {on(cluster, alter)},
	kmsg.AddRaftVoter:                 {on(cluster, alter)},
	kmsg.RemoveRaftVoter:              {on(cluster, alter)},
}

func needsOfAPI(key kmsg.Key) []need {
	if all, isListed := needs[key]; isListed {
		return all
	}
	return asBroker
}

// needsOf returns the needs of a request.
func (l *Limits) needsOf(req kmsg.Request) []need {
	all := needsOfAPI(kmsg.Key(req.Key()))
	switch r := req.(type) {
	case *kmsg.FetchRequest:
		if IsFromReplica(r) {
			return asBroker
		}
		return []need{on(topic, read)}
	case *kmsg.AddPartitionsToTxnRequest:
		if r.Version >= 4 {
			return asBroker
		}
	case *kmsg.InitProducerIDRequest:
		if r.TransactionalID == nil && !l.allowsSome(right{topic, write}) {
			return []need{on(cluster, idempotentWrite), onAll(topic, write).or(idempotentWrite)}
		}
	case *kmsg.DeleteTopicsRequest:
		if l.hasZooKeeper { // such a broker ignores the rights on the cluster, and demands DESCRIBE for an id too
			return []need{on(topic, remove), on(topic, describe)}
		}
		if len(r.TopicNames) == 0 && !slices.ContainsFunc(r.Topics, func(t kmsg.DeleteTopicsRequestTopic) bool { return t.Topic != nil }) {
			return []need{on(topic, remove).or(remove)} // only a name needs DESCRIBE
		}
	case *kmsg.CreateDelegationTokenRequest:
		if !l.isUnnamed && ownerOf(r) == l.principals[0] {
			return nil
		}
	case *kmsg.DescribeTopicPartitionsRequest:
		if len(r.Topics) == 0 { // the response's cursor can name any topic
			return []need{onAll(topic, describe)}
		}
	}
	return all
}

// IsFromReplica reports whether a Fetch claims to come from a broker.
func IsFromReplica(r *kmsg.FetchRequest) bool {
	if r.Version >= 15 {
		return r.ReplicaState.ID >= 0
	}
	return r.ReplicaID >= 0
}

// ownerOf returns the principal that a request names as the owner of the new token, or "".
func ownerOf(r *kmsg.CreateDelegationTokenRequest) string {
	if r.OwnerPrincipalType == nil || r.OwnerPrincipalName == nil {
		return ""
	}
	return *r.OwnerPrincipalType + ":" + *r.OwnerPrincipalName
}
