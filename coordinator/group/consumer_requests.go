package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/consumer"
)

// These aliases export the types for the settings of consumer groups (KIP-848), and for the catalog, a snapshot of the cluster's
// topics.
type (
	ConsumerConfig   = consumer.Config
	ConsumerSettings = consumer.Settings
	MigrationPolicy  = consumer.MigrationPolicy
	Catalog          = consumer.Catalog
	Topic            = consumer.Topic
)

// The values of group.consumer.migration.policy.
const (
	MigrateBidirectional = consumer.MigrateBidirectional
	MigrateUpgrade       = consumer.MigrateUpgrade
	MigrateDowngrade     = consumer.MigrateDowngrade
	MigrateDisabled      = consumer.MigrateDisabled
)

// NewCatalog returns a catalog that owns the given topics. Each later catalog of a process must have a higher version.
func NewCatalog(version int64, topics []Topic) *Catalog { return consumer.NewCatalog(version, topics) }

// ConsumerHeartbeat is a ConsumerGroupHeartbeat request. The response is a *ConsumerReply. The machine keeps the
// request's strings, but none of its slices. If Version is 0 and the member has no id, the machine chooses one.
type ConsumerHeartbeat struct {
	*kmsg.ConsumerGroupHeartbeatRequest
	Client
	Settings *ConsumerSettings // all settings of this group; nil: those of Config.Consumer
	Reply    *ConsumerReply    // zeroed memory for the response; nil: allocate it
}

// ConsumerReply is the response to ConsumerHeartbeat. If its field Resolve lists regular expressions, the caller sends
// a ResolveRegex.
type ConsumerReply = consumer.Reply

// ResolveRegex delivers the topics that match some of a group's regular expressions. The response is a Done.
type ResolveRegex struct {
	Group   string
	Topics  map[string][]string // names by regular expression
	Version int64               // version of the catalog that the names come from
	TooSlow []string            // expressions whose matching has timed out
}

// Assign is an effect that asks the caller to compute a large assignment. The caller calls Run outside the shard's lock, and
// sends the result to the machine. If no result arrives, the machine later emits another Assign.
type Assign = consumer.Job

// Assigned brings the result of an Assign. The response is a Done.
type Assigned = consumer.Result

// Done is the response to requests that have no result.
type Done struct{}

// ConsumerDescribe is a ConsumerGroupDescribe request for one group. The response is a
// *kmsg.ConsumerGroupDescribeResponseGroup.
type ConsumerDescribe struct{ Group string }

// ConsumerObserved describes a consumer group for operators.
type ConsumerObserved = consumer.Observed

// Revoking is a member that must give up partitions, and has not confirmed that yet.
type Revoking = consumer.Revoking

func (r ConsumerHeartbeat) Entity() (string, bool) { return r.Group, true }
func (r ResolveRegex) Entity() (string, bool)      { return r.Group, true }
func (r ConsumerDescribe) Entity() (string, bool)  { return r.Group, true }
