package clustertest

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Node is a broker in a Metadata response.
type Node = kmsg.MetadataResponseBroker

// NodeAt returns a broker that advertises an IP address with a port.
func NodeAt(id int32, address string) Node {
	at := netip.MustParseAddrPort(address)
	return Node{NodeID: id, Host: at.Addr().String(), Port: int32(at.Port())}
}

// Metadata answers in the version of the request. A request for all topics gets only those in b.Topics, in random order.
func (b *Broker) Metadata(req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	resp.Brokers = slices.Clone(b.Nodes)
	if req.Topics == nil {
		for name := range b.Topics {
			if t := b.topicMetadata(name); t.ErrorCode == 0 { // Kafka omits hidden and unknown topics
				resp.Topics = append(resp.Topics, t)
			}
		}
	}
	hasID := func(t kmsg.MetadataRequestTopic) bool { return t.TopicID != [16]byte{} }
	ignoresNames := slices.ContainsFunc(req.Topics, hasID) // like Kafka, ignore topics given by name if any has an id
	for _, asked := range req.Topics {
		if !ignoresNames {
			resp.Topics = append(resp.Topics, b.topicMetadata(*asked.Topic))
		} else if hasID(asked) {
			resp.Topics = append(resp.Topics, b.topicMetadataByID(asked.TopicID))
		}
	}
	return resp
}

// topicACLs lists the hidden topics as those that have ACLs. It leaves out the ACLs themselves.
func (b *Broker) topicACLs() *kmsg.DescribeACLsResponse {
	resp := &kmsg.DescribeACLsResponse{ErrorCode: b.Refusals[kmsg.DescribeACLs]}
	for name, t := range b.Topics {
		if t.IsHidden && resp.ErrorCode == 0 {
			resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{
				ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			})
		}
	}
	return resp
}

func (b *Broker) topicMetadataByID(id [16]byte) kmsg.MetadataResponseTopic {
	if name := b.topicName(id); name != "" {
		return b.topicMetadata(name)
	}
	return kmsg.MetadataResponseTopic{TopicID: id, ErrorCode: kerr.UnknownTopicID.Code}
}

func (b *Broker) topicMetadata(name string) kmsg.MetadataResponseTopic {
	if code := cmp.Or(b.Refusals[kmsg.Metadata], b.partitionCode(name, 0)); code != 0 {
		return kmsg.MetadataResponseTopic{Topic: &name, ErrorCode: code}
	}
	t := b.topic(name)
	shown := kmsg.MetadataResponseTopic{Topic: &name, TopicID: t.ID}
	for number := range t.Partitions {
		p := kmsg.MetadataResponseTopicPartition{Partition: number, Leader: NodeID, LeaderEpoch: b.LeaderEpoch}
		if t.Replicas != nil {
			p.Leader, p.Replicas, p.ISR = t.Replicas[number][0], t.Replicas[number], t.Replicas[number]
			if !slices.ContainsFunc(b.Nodes, func(n Node) bool { return n.NodeID == p.Leader }) {
				p.Leader, p.ErrorCode = -1, kerr.LeaderNotAvailable.Code
			}
		}
		shown.Partitions = append(shown.Partitions, p)
	}
	return shown
}
