package check

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// resource is what a right applies to.
type resource struct {
	name  string // such as "all topics"
	flags string // the flags of kafka-acls.sh that select the resource
}

var (
	allTopics  = resource{"all topics", "--topic '*'"}
	allGroups  = resource{"all groups", "--group '*'"}
	allTxns    = resource{"all transactional ids", "--transactional-id '*'"}
	theCluster = resource{"the cluster", onCluster}
)

// accountRight is a right that the account of kcoord serve uses.
type accountRight struct {
	operation string // as kafka-acls.sh names it
	on        resource
	level     Level  // the level of the finding if the right is missing
	without   string // what goes wrong without the right; completes "kcoord's account lacks ..., so"
	cover     func(*checker) (Coverage, error)
	// describe is the Describe right that this right implies. An ACL can still deny Describe, and a denial wins.
	describe *Scope
}

// accountRights is the one list of the account's rights. kcoord check tests them, and kcoord rights grants them.
var accountRights = []accountRight{
	{"Read", allTopics, Fail, upstream.ReadTopics.Without + ". Without Describe, which Read includes, " + upstream.DescribeTopics.Without, inScope(readTopics), &DescribeTopics},
	{"ClusterAction", theCluster, Fail, upstream.WriteMarkers.Without, asked((*checker).mayWriteMarkers), nil},
	{"IdempotentWrite", theCluster, Fail, upstream.GetProducerIDs.Without, asked((*checker).mayGetProducerIDs), nil},
	{"Describe", theCluster, Warn, "kcoord can mistake one of the broker's groups for a new one, and this check can read neither the groups nor the ACLs", asked((*checker).mayDescribeCluster), nil},
	{
		"Read", allGroups, Warn,
		"kcoord can neither move nor mirror them. Without Describe, which Read includes, it treats the broker's groups as new, and their consumers lose their offsets",
		inScope(readGroups), &DescribeGroups,
	},
	{"Delete", allGroups, Warn, "the mirror cannot delete their offsets at the broker", inScope(deleteGroups), nil},
	{
		"Write", allTxns, Warn,
		"kcoord cannot move them. Without Describe, which Write includes, it treats the broker's ids as new, does not fence their producers, and misses their late records",
		inScope(writeTxns), &describeTxns,
	},
	{"DescribeConfigs", theCluster, Warn, "kcoord cannot follow the brokers' limits, and refuses to take transactional ids", onConfigs(kmsg.ConfigResourceTypeBroker), nil},
	{"DescribeConfigs", allTopics, Warn, "kcoord wait cannot tell whether the next restart stops a partition", onConfigs(kmsg.ConfigResourceTypeTopic), nil},
	{"DescribeConfigs", allGroups, Warn, "consumer groups ignore the settings that kafka-configs sets for single groups", asked((*checker).mayReadGroupSettings), nil},
}

func inScope(s Scope) func(*checker) (Coverage, error) {
	return func(c *checker) (Coverage, error) { return Cover(c.conn, s) }
}

func asked(isAllowed func(*checker) (bool, error)) func(*checker) (Coverage, error) {
	return func(c *checker) (has Coverage, err error) {
		has.HasDefault, err = isAllowed(c)
		return has, err
	}
}

func onConfigs(of kmsg.ConfigResourceType) func(*checker) (Coverage, error) {
	return func(c *checker) (Coverage, error) { return c.coverConfigs(of)() }
}

func (c *checker) mayDescribeCluster() (bool, error) {
	return access.Allowed(c.conn, access.ClusterDescribe, access.Cluster)
}

// RightsCommands returns the shell commands that grant all rights of the account, or revoke them. The flags go to kafka-acls.sh.
func RightsCommands(principal string, revokes bool, flags []string) (commands []string) {
	words := []string{"kafka-acls.sh"}
	for _, flag := range flags {
		words = append(words, shell.QuoteIfNeeded(flag))
	}
	action := "--add"
	if revokes {
		action = "--remove --force"
	}
	operations := map[resource][]string{}
	for _, r := range accountRights {
		operations[r.on] = append(operations[r.on], "--operation", r.operation)
	}
	for _, on := range []resource{allTopics, allGroups, allTxns, theCluster} {
		commands = append(commands, strings.Join(slices.Concat(words, []string{action, "--allow-principal", shell.QuoteIfNeeded(principal), on.flags}, operations[on]), " "))
	}
	return commands
}
