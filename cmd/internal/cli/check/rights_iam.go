package check

import (
	"slices"
	"strings"
)

// iamActions maps each ACL to the equivalent actions of an IAM policy. Unlike Kafka's operations, an IAM action never implies
// Describe.
var iamActions = []struct {
	operation, flag string // the ACL's operation, and the flag of kafka-acls.sh that selects its resource
	actions         []string
}{
	{"Describe", onCluster, []string{"DescribeCluster"}},
	{"DescribeConfigs", onCluster, []string{"DescribeClusterDynamicConfiguration"}},
	{"IdempotentWrite", onCluster, []string{"WriteDataIdempotently"}},
	{"Describe", "--topic", []string{"DescribeTopic"}},
	{"DescribeConfigs", "--topic", []string{"DescribeTopicDynamicConfiguration"}},
	{"Read", "--topic", []string{"ReadData", "DescribeTopic"}},
	{"Describe", "--group", []string{"DescribeGroup"}},
	{"Read", "--group", []string{"AlterGroup", "DescribeGroup"}},
	{"Delete", "--group", []string{"DeleteGroup", "DescribeGroup"}},
	{"Describe", "--transactional-id", []string{"DescribeTransactionalId"}},
	{"Write", "--transactional-id", []string{"AlterTransactionalId", "DescribeTransactionalId"}},
}

const noIAMAction = "kcoord knows no IAM action for this right."

// iamAdvice says how to grant a right to an IAM account of Amazon MSK, for which MSK ignores ACLs. The arguments are those of
// addGrant.
func iamAdvice(operation, resource string) string {
	if operation == "ClusterAction" { // the account needs ClusterAction to write markers; since KIP-1037, Alter allows that too
		return noIAMAction + " Kafka 3.8 and later also accept Alter, so kafka-cluster:AlterCluster with kafka-cluster:DescribeCluster may work. " +
			"That is not tested with MSK."
	}
	words := strings.Fields(strings.ReplaceAll(resource, "=", " "))
	for _, a := range iamActions {
		if a.operation == operation && slices.Contains(words, a.flag) {
			return "Allow kafka-cluster:" + strings.Join(a.actions, " and kafka-cluster:") + " in the account's IAM policy."
		}
	}
	return noIAMAction
}
