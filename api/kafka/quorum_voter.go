package kafka

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// In a quorum of gateways, clients see each voting gateway (a voter) as one more broker, at the gateway's own port. That port
// forwards requests to any real broker, so a tool that visits all brokers would count that real broker twice, or change it by
// mistake. Therefore the voter itself answers the requests about a single broker, as if it were a broker without replicas.
//
// A voter shows the settings of a real broker as its own. It marks them read-only, and leaves out those that belong to that
// broker alone. It is safe to forward a change of a voter's settings, because a broker refuses to change the settings of another
// node id. Among the voters, only the leader lists groups and transactional ids. While the quorum has no majority, dead voters
// stay in the list of brokers.

// voterAPIs has the handlers with which a gateway in a quorum answers at its own port. They replace those of the dispatch table.
var voterAPIs = map[kmsg.Key]call.Handler{
	kmsg.DescribeLogDirs:         call.Decoded(describeNoLogDirs),
	kmsg.AlterReplicaLogDirs:     call.Decoded(refuseReplicaMoves),
	kmsg.DescribeProducers:       call.Decoded(describeNoProducers),
	kmsg.DescribeConfigs:         call.Decoded(describeVoterConfigs),
	kmsg.IncrementalAlterConfigs: call.Decoded(deleteNoConfigs),
}

// asVoter returns a dispatch table entry if this voter must answer a request of n bytes itself instead of forwarding it.
// Otherwise it returns nil.
func (c *directConn) asVoter(a *call.API, h wire.Header, n int) *call.API {
	if c.srv.o.Quorum == nil || !c.isAtOwnPort() || voterAPIs[a.Key] == nil {
		return nil
	}
	switch req := a.Key.Request().(type) {
	case *kmsg.DescribeConfigsRequest: // forward the request unless it names a voter, so that large responses about topics are streamed
		if !c.peek(a, h, n, req) || !slices.ContainsFunc(req.Resources, describesVoter) {
			return nil
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		if !c.peek(a, h, n, req) || slices.ContainsFunc(req.Resources, isRealChange) {
			return nil
		}
	}
	own := *a
	own.Handle = voterAPIs[a.Key]
	return &own
}

// peek decodes a request of n bytes without consuming it. It returns false if the request is large or malformed.
func (c *directConn) peek(a *call.API, h wire.Header, n int, req kmsg.Request) bool {
	if n > maxSearchedBytes {
		return false
	}
	b, err := c.gather(a, &h, n)
	req.SetVersion(h.Version)
	return err == nil && wire.DecodeRequest(req, b[h.Size:]) == nil
}

func isVoterID(name string) bool {
	id, err := strconv.Atoi(name)
	return err == nil && id >= firstGatewayID
}

// isRealChange reports whether r may change any setting. Deleting a voter's settings changes nothing, because a voter has none of
// its own.
func isRealChange(r kmsg.IncrementalAlterConfigsRequestResource) bool {
	keepsKey := func(c kmsg.IncrementalAlterConfigsRequestResourceConfig) bool {
		return c.Op != kmsg.IncrementalAlterConfigOpDelete
	}
	return r.ResourceType != kmsg.ConfigResourceTypeBroker || !isVoterID(r.ResourceName) || slices.ContainsFunc(r.Configs, keepsKey)
}

// deleteNoConfigs reports success for deleting a voter's settings, as a broker does for a key that is not set.
// kafka-reassign-partitions sends such requests, because it removes its throttles from all listed brokers.
func deleteNoConfigs(k *call.Call, req *kmsg.IncrementalAlterConfigsRequest) error {
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for _, r := range req.Resources {
		resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName})
	}
	k.CompleteWith(resp)
	return nil
}

func describeNoLogDirs(k *call.Call, _ *kmsg.DescribeLogDirsRequest) error {
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	if k.Conn.(*directConn).workarounds.ShouldNameLogDir() {
		empty := kmsg.NewDescribeLogDirsResponseDir()
		empty.Dir = "/kcoord-has-no-partitions"
		resp.Dirs = append(resp.Dirs, empty)
	}
	k.CompleteWith(resp)
	return nil
}

func refuseReplicaMoves(k *call.Call, req *kmsg.AlterReplicaLogDirsRequest) error {
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	for _, dir := range req.Dirs {
		for _, t := range dir.Topics {
			topic := kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				topic.Partitions = append(topic.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: p, ErrorCode: kerr.LogDirNotFound.Code})
			}
			resp.Topics = append(resp.Topics, topic)
		}
	}
	k.CompleteWith(resp)
	return nil
}

func describeNoProducers(k *call.Call, req *kmsg.DescribeProducersRequest) error {
	resp := kmsg.NewPtrDescribeProducersResponse()
	for _, t := range req.Topics {
		topic := kmsg.DescribeProducersResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.DescribeProducersResponseTopicPartition{Partition: p, ErrorCode: kerr.NotLeaderForPartition.Code})
		}
		resp.Topics = append(resp.Topics, topic)
	}
	k.CompleteWith(resp)
	return nil
}

// describeVoterConfigs describes the resources that are voters, and asks the broker for the other resources. The response keeps
// the order of the request, because some clients expect that.
func describeVoterConfigs(k *call.Call, req *kmsg.DescribeConfigsRequest) error {
	resp := kmsg.NewPtrDescribeConfigsResponse()
	others := *req
	others.Resources = slices.DeleteFunc(slices.Clone(req.Resources), describesVoter)
	if len(others.Resources) > 0 {
		var err error
		if resp.Resources, err = describeAtBroker(k, &others); err != nil {
			return err
		}
	}
	for i, r := range req.Resources {
		if !describesVoter(r) {
			continue
		}
		var voter kmsg.DescribeConfigsResponseResource // stays empty for a request about loggers, because a voter has none
		if r.ResourceType == kmsg.ConfigResourceTypeBroker {
			var err error
			if voter, err = describeOwnBroker(k, *req, r); err != nil {
				return err
			}
		}
		voter.ResourceType, voter.ResourceName = r.ResourceType, r.ResourceName
		voter.Configs = configsOfVoter(r.ResourceName, voter.Configs)
		resp.Resources = slices.Insert(resp.Resources, min(i, len(resp.Resources)), voter)
	}
	k.CompleteWith(resp)
	return nil
}

func describesVoter(r kmsg.DescribeConfigsRequestResource) bool {
	isNode := r.ResourceType == kmsg.ConfigResourceTypeBroker || r.ResourceType == kmsg.ConfigResourceTypeBrokerLogger
	return isNode && isVoterID(r.ResourceName)
}

// describeOwnBroker returns the settings of the broker behind the client's connection. A voter shows these settings as its own,
// because many programs read the cluster's defaults from the first listed broker, which may be a voter. The connection does not
// know its broker's id, so describeOwnBroker tries the id of each live broker. A broker refuses every id but its own.
func describeOwnBroker(k *call.Call, req kmsg.DescribeConfigsRequest, r kmsg.DescribeConfigsRequestResource) (kmsg.DescribeConfigsResponseResource, error) {
	c := k.Conn.(*directConn)
	ids := c.srv.o.Upstream.Live()
	first := max(slices.Index(ids, c.port.describedBroker.Load()), 0) // start with the id that worked last: brokers log each refusal, and most clients share one broker
	for _, id := range slices.Concat(ids[first:], ids[:first]) {
		r.ResourceName = strconv.Itoa(int(id))
		req.Resources = []kmsg.DescribeConfigsRequestResource{r}
		found, err := describeAtBroker(k, &req)
		if err != nil {
			return kmsg.DescribeConfigsResponseResource{}, err
		}
		if len(found) == 1 && found[0].ErrorCode != kerr.InvalidRequest.Code {
			c.port.describedBroker.Store(id)
			return found[0], nil
		}
	}
	return kmsg.DescribeConfigsResponseResource{}, errBrokerUnlisted
}

func describeAtBroker(k *call.Call, req *kmsg.DescribeConfigsRequest) ([]kmsg.DescribeConfigsResponseResource, error) {
	req.Version = max(k.Version, k.API.Current)
	resp, err := k.Conn.AskBroker().Ask(req)
	if err != nil {
		return nil, err
	}
	resources := resp.(*kmsg.DescribeConfigsResponse).Resources
	for _, r := range resources {
		for i := range r.Configs { // version 0 of the response has IsDefault instead of Source
			r.Configs[i].IsDefault = r.Configs[i].Source == kmsg.ConfigSourceDefaultConfig
		}
	}
	return resources, nil
}

// configsOfVoter returns a broker's settings as read-only ones of a voter. It leaves out those that describe only that broker.
func configsOfVoter(id string, ofBroker []kmsg.DescribeConfigsResponseResourceConfig) (configs []kmsg.DescribeConfigsResponseResourceConfig) {
	for _, config := range ofBroker {
		switch config.Name {
		case "listeners", "advertised.listeners", "broker.rack", "log.dir", "log.dirs", "metadata.log.dir":
			continue
		case "broker.id", "node.id":
			config.Value, config.ConfigSynonyms = &id, nil
		}
		if config.Source != kmsg.ConfigSourceDynamicBrokerConfig {
			config.ReadOnly = true
			configs = append(configs, config)
		}
	}
	return configs
}
