package rig

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// NewSplit returns a site in which only the coordinator brokers have a sidecar. It starts nothing. The data brokers have
// the first ids, so a coordinator broker is never the controller. The brokers verify the partitions of transactions.
// They reach each other through the sidecars, but Broker.Direct bypasses those. Both settings may be nil.
func NewSplit(t T, data, coordinators int, ofBrokers, ofKcoord Settings) *Site {
	t.Helper()
	replicas := strconv.Itoa(coordinators)
	all := Settings{
		"inter.broker.listener.name": "REPLICATION", "transaction.partition.verification.enable": "true",
		"offsets.topic.replication.factor": replicas, "transaction.state.log.replication.factor": replicas,
		"transaction.state.log.min.isr": strconv.Itoa(min(coordinators, 2)),
	}
	maps.Copy(all, ofBrokers)
	s := &Site{Brokers: NewBrokers(t, data+coordinators, all), Replication: map[*Broker]*Listener{}}
	s.Data, s.Coordinators = s.Brokers[:data], s.Brokers[data:]
	for _, b := range s.Brokers {
		s.Replication[b] = b.Listen("REPLICATION", "PLAINTEXT")
	}
	var nodes []*Node
	for _, b := range s.Coordinators {
		between := s.Replication[b]
		between.Advertised = freeport.Address()
		n := NewSidecar(b, nil)
		delete(n.Settings, "listen")
		n.Settings["listeners"] = "PLAINTEXT://" + b.Client.Advertised + ",REPLICATION://" + between.Advertised
		n.Settings["listener.security.protocol.map"] = "REPLICATION:PLAINTEXT"
		n.Settings["listener.name.replication.upstream"] = between.Address
		maps.Copy(n.Settings, ofKcoord)
		n.mayRelay = true
		nodes = append(nodes, n)
	}
	s.Kcoord = ClusterOf(nodes...)
	return s
}

// StartSplit starts the result of NewSplit, places the internal topics, and cordons the coordinator brokers.
func (s *Site) StartSplit() {
	s.Start()
	s.PlaceTopics()
	s.Cordon()
	s.AwaitLayout()
}

// PlaceTopics creates the two internal topics on the coordinator brokers, which take turns as their leaders.
func (s *Site) PlaceTopics() {
	b := s.Data[0]
	b.t.Helper()
	for topic, count := range map[string]string{"__consumer_offsets": "offsets.topic.num.partitions", "__transaction_state": "transaction.state.log.num.partitions"} {
		partitions, err := strconv.Atoi(b.Settings[count])
		if err != nil {
			partitions = 50
		}
		t := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1, Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: "cleanup.policy", Value: new("compact")}, {Name: "min.insync.replicas", Value: new(b.Settings["transaction.state.log.min.isr"])},
		}}
		for p := range partitions {
			a := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p)}
			for i := range s.Coordinators {
				a.Replicas = append(a.Replicas, int32(s.Coordinators[(p+i)%len(s.Coordinators)].ID))
			}
			t.ReplicaAssignment = append(t.ReplicaAssignment, a)
		}
		resp, err := Ask[*kmsg.CreateTopicsResponse](b.Direct, &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{t}})
		Check(b.t, err)
		Check(b.t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	}
}

// Cordon keeps new partitions away from the coordinator brokers.
func (s *Site) Cordon() {
	for _, b := range s.Coordinators {
		Retry(b.t, "the cordon of "+b.String(), func() error {
			resp, err := Ask[*kmsg.IncrementalAlterConfigsResponse](b.Direct, &kmsg.IncrementalAlterConfigsRequest{
				Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
					ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(b.ID),
					Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "cordoned.log.dirs", Value: new("*")}},
				}},
			})
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
		})
	}
	b := s.Data[0]
	Retry(b.t, "the controller to know the cordons", func() error {
		resp, err := Ask[*kmsg.CreateTopicsResponse](b.Direct, &kmsg.CreateTopicsRequest{
			Version: 5, TimeoutMillis: 60_000, ValidateOnly: true,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "too-wide", NumPartitions: 1, ReplicationFactor: int16(len(s.Data) + 1)}},
		})
		if err == nil && resp.Topics[0].ErrorCode != kerr.InvalidReplicationFactor.Code {
			return errors.New("a new topic could have a replica on a coordinator broker")
		}
		return err
	})
}

// AwaitLayout waits until all sidecars have recognized the layout.
func (s *Site) AwaitLayout() {
	for _, n := range s.Kcoord.Nodes {
		Await(n.t, n.String()+" to recognize the layout", func() bool {
			_, err := s.Kcoord.coordinatorOf(n, "nobody").Offset("nobody", "nothing")
			return n.HasMetric("kcoord_replicas_without_sidecar 0") && n.HasDataBrokers() && err == nil
		})
	}
}

// HasDataBrokers reports whether a sidecar has noticed brokers without one since its latest start.
func (n *Node) HasDataBrokers() bool {
	return strings.Contains(n.Log(), "some brokers have no sidecar")
}

// Restart starts a coordinator broker, and waits until it leads its partitions again. Its sidecar must run.
func (s *Site) Restart(b *Broker) {
	b.t.Helper()
	b.Start()
	Retry(b.t, b.String()+" to lead its partitions", func() error {
		direct := s.Data[0].Direct
		if _, err := Ask[*kmsg.ElectLeadersResponse](direct, &kmsg.ElectLeadersRequest{Version: 2, TimeoutMillis: 10_000}); err != nil {
			return err
		}
		resp, err := Ask[*kmsg.MetadataResponse](direct, &kmsg.MetadataRequest{Version: 7})
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if slices.Contains(p.Replicas, int32(b.ID)) && (!slices.Contains(p.ISR, int32(b.ID)) || p.Replicas[0] == int32(b.ID) && p.Leader != int32(b.ID)) {
					return fmt.Errorf("partition %d of %s has the leader %d and the ISR %v", p.Partition, *t.Topic, p.Leader, p.ISR)
				}
			}
		}
		return err
	})
	s.SidecarOf(b).AwaitReady()
}
