// Package sidecars tells which brokers of a cluster have a sidecar, and whether enough brokers have one.
//
// A broker without a sidecar is a data broker. It treats the leaders of __consumer_offsets and __transaction_state as the
// coordinators, and asks them about transactions. So each broker with a replica of these topics needs a sidecar, and must
// advertise it on the inter-broker listener too. Otherwise that broker could become the coordinator itself. It would have only
// the offsets that kcoord has copied to the brokers, and none of the transactions.
//
// That one condition lets the brokers keep verifying transactions. A sidecar may leave the inter-broker listener to its broker
// only if every broker has a sidecar, and no broker verifies.
//
// A [Layout] follows a running cluster, and knows each broker's [State]. It checks the cluster before kcoord takes over a group
// or transactional id. [Handover] decides when a sidecar gives up the leadership of its quorum, and [Isolation] decides when a
// sidecar's broker must stop.
package sidecars

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// The topics whose leaders are the coordinators.
const (
	OffsetsTopic      = "__consumer_offsets"
	TransactionsTopic = "__transaction_state"
)

// Placement lists the brokers of a cluster, and the replicas of __consumer_offsets and __transaction_state. All ids are sorted.
type Placement struct {
	Live []int32
	// Replicas maps __consumer_offsets and __transaction_state to the brokers that host their replicas, including brokers that
	// are down. It omits a topic that does not exist.
	Replicas map[string][]int32
	// InSync lists the brokers that have an in-sync replica of one of the two topics.
	InSync []int32
	// Leaders has the leader of each partition of the two topics, or -1 if a partition has none.
	Leaders map[string]map[int32]int32
	// Err tells why Replicas is incomplete, or is nil.
	Err error
	// IsStale means that the latest read has failed, so Live and Replicas are those of an earlier one.
	IsStale bool
}

// ReadPlacement asks a broker where the replicas of the two internal topics are. It does not create these topics if they are
// missing.
func ReadPlacement(ctx context.Context, broker kmsg.Requestor) (Placement, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(OffsetsTopic)}, {Topic: new(TransactionsTopic)}}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return Placement{}, err
	}
	if len(resp.Brokers) == 0 || len(resp.Topics) != len(req.Topics) {
		return Placement{}, errors.New("the broker's metadata is incomplete")
	}
	p := Placement{Replicas: map[string][]int32{}, Leaders: map[string]map[int32]int32{}}
	for _, b := range resp.Brokers {
		p.Live = append(p.Live, b.NodeID)
	}
	slices.Sort(p.Live)
	for _, t := range resp.Topics {
		switch err := kerr.ErrorForCode(t.ErrorCode); {
		case errors.Is(err, kerr.UnknownTopicOrPartition):
		case len(t.Partitions) == 0 || t.Topic == nil:
			p.Err = fmt.Errorf("describing the internal topics: %w", cmp.Or(err, error(kerr.LeaderNotAvailable)))
		default:
			var ids []int32
			p.Leaders[*t.Topic] = map[int32]int32{}
			for _, partition := range t.Partitions {
				ids = append(ids, partition.Replicas...)
				p.InSync = append(p.InSync, partition.ISR...)
				p.Leaders[*t.Topic][partition.Partition] = partition.Leader
			}
			p.Replicas[*t.Topic] = distinct(ids)
		}
	}
	p.InSync = distinct(p.InSync)
	return p, nil
}

// Coordinators returns the brokers with a replica of __consumer_offsets or __transaction_state.
func (p Placement) Coordinators() []int32 {
	return distinct(slices.Concat(p.Replicas[OffsetsTopic], p.Replicas[TransactionsTopic]))
}

// Leader returns the broker that Kafka regards as the coordinator of a group or transactional id, or -1.
func (p Placement) Leader(name entity.Name) int32 {
	leaders := p.Leaders[OffsetsTopic]
	if name.Kind == entity.Txn {
		leaders = p.Leaders[TransactionsTopic]
	}
	if len(leaders) == 0 {
		return -1
	}
	return leaders[entity.Partition(name.ID, len(leaders))]
}

func distinct(ids []int32) []int32 {
	slices.Sort(ids)
	return slices.Compact(ids)
}

const (
	advertisedKey  = "advertised.listeners"
	listenersKey   = "listeners"
	interBrokerKey = "inter.broker.listener.name"
	protocolKey    = "security.inter.broker.protocol"
	controllersKey = "controller.listener.names"
	controlKey     = "control.plane.listener.name" // used only by clusters with ZooKeeper
)

// VerificationKey is the broker setting that makes a broker verify transactional writes with the coordinator.
const VerificationKey = "transaction.partition.verification.enable"

// Keys are the settings of a broker that this package needs.
var Keys = []string{advertisedKey, listenersKey, interBrokerKey, protocolKey, controllersKey, controlKey, VerificationKey}

// Listeners are the listeners of a broker.
type Listeners struct {
	Advertised  map[string]string // host:port, by name; empty if the broker's settings are unknown
	InterBroker string            // the name of the inter-broker listener
}

// ListenersOf returns the listeners that a broker's settings describe.
func ListenersOf(settings map[string]string) Listeners {
	return Listeners{
		Advertised:  addressesIn(cmp.Or(settings[advertisedKey], settings[listenersKey])),
		InterBroker: strings.ToUpper(cmp.Or(settings[interBrokerKey], settings[protocolKey])),
	}
}

// addressesIn returns the addresses in a list of NAME://HOST:PORT, by name.
func addressesIn(list string) map[string]string {
	all := map[string]string{}
	for entry := range strings.SplitSeq(list, ",") {
		if name, address, ok := strings.Cut(strings.TrimSpace(entry), "://"); ok {
			all[strings.ToUpper(name)] = address
		}
	}
	return all
}
