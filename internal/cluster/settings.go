package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/panics"
)

// The settings that KnownSettings interprets.
const (
	OffsetsRetentionKey = "offsets.retention.minutes" // of a broker
	RecordRetentionKey  = "retention.ms"              // of a topic
	CleanupPolicyKey    = "cleanup.policy"            // of a topic
)

// Forever is the retention time that the methods of KnownSettings return if the real one is unlimited, or longer than a century.
const Forever = 100 * 365 * 24 * time.Hour

// KnownSettings contains some settings of a broker or a topic. If Err is nil, the settings are within the maximum age that the
// caller accepts. Otherwise the broker has refused to show them, or they are unknown.
type KnownSettings struct {
	// Values is shared, and must not be changed. It omits the settings that the broker lacks. If Err is set, it has the last
	// known values, or is nil.
	Values map[string]string
	Err    error
	// IsRefused means that the broker would give the same error again, for example because the account lacks a right.
	IsRefused bool
}

// OffsetsRetention returns how long a broker keeps the offsets of an idle group, or 0 if Values lacks this information.
func (k KnownSettings) OffsetsRetention() time.Duration {
	return k.retention(OffsetsRetentionKey, time.Minute)
}

// RecordRetention returns how long a topic keeps its records, or 0 if Values lacks this information. It reads RecordRetentionKey
// and CleanupPolicyKey from Values.
func (k KnownSettings) RecordRetention() time.Duration {
	if policy := k.Values[CleanupPolicyKey]; policy != "" && !strings.Contains(policy, "delete") {
		return Forever
	}
	return k.retention(RecordRetentionKey, time.Millisecond)
}

func (k KnownSettings) retention(name string, unit time.Duration) time.Duration {
	n, err := strconv.ParseInt(k.Values[name], 10, 64)
	switch {
	case err != nil:
		return 0
	case n < 0 || n >= int64(Forever/unit):
		return Forever
	}
	return time.Duration(max(n, 1)) * unit
}

// Settings asks a broker for some of its settings, without a cache. The result omits those that the broker lacks.
func Settings(ctx context.Context, s Sender, node int32, names ...string) (map[string]string, error) {
	known := readBrokerSettings(ctx, s, node, names)
	switch {
	case errors.Is(known.Err, kerr.ClusterAuthorizationFailed):
		return nil, fmt.Errorf("reading %s of broker %d needs DescribeConfigs on the cluster: %w", strings.Join(names, ", "), node, known.Err)
	case known.Err != nil:
		return nil, fmt.Errorf("reading %s of broker %d: %w", strings.Join(names, ", "), node, known.Err)
	}
	return known.Values, nil
}

// LiveBrokers returns the node ids in one broker's Metadata response. It fails if there are none.
func LiveBrokers(ctx context.Context, broker kmsg.Requestor) ([]int32, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	if len(resp.Brokers) == 0 {
		return nil, errors.New("the Metadata response contains no brokers")
	}
	var nodes []int32
	for _, b := range resp.Brokers {
		nodes = append(nodes, b.NodeID)
	}
	return nodes, nil
}

// readEachBroker asks some brokers at once.
func readEachBroker(ctx context.Context, s Sender, nodes []int32, names []string) []KnownSettings {
	all := make([]KnownSettings, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() {
			if err := panics.Catch(func() { all[i] = readBrokerSettings(ctx, s, node, names) }); err != nil {
				all[i].Err = err
			}
		})
	}
	asking.Wait()
	return all
}

func readBrokerSettings(ctx context.Context, s Sender, node int32, names []string) KnownSettings {
	if node == AnyBroker { // the request must name the broker that receives it
		live, err := LiveBrokers(ctx, Broker(s, AnyBroker))
		if err != nil {
			return KnownSettings{Err: err}
		}
		node = live[0]
	}
	id := strconv.Itoa(int(node))
	return readSettings(ctx, Broker(s, node), kmsg.ConfigResourceTypeBroker, []string{id}, names)[id]
}

var errIncompleteSettings = errors.New("the DescribeConfigs response is incomplete")

// readSettings sends one request, and returns a result for each resource.
func readSettings(ctx context.Context, broker kmsg.Requestor, kind kmsg.ConfigResourceType, resources, names []string) map[string]KnownSettings {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, resource := range resources {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: resource, ConfigNames: names})
	}
	resp, err := req.RequestWith(ctx, broker)
	all := make(map[string]KnownSettings, len(resources))
	switch {
	case err != nil:
		// If err contains a Kafka error code, that code comes from a failed login, and not from DescribeConfigs. So the code does
		// not mean that the broker refuses to show its settings.
		for _, resource := range resources {
			all[resource] = KnownSettings{Err: err, IsRefused: errors.Is(err, ErrUnsupported)}
		}
	case len(resources) == 1 && len(resp.Resources) == 1:
		all[resources[0]] = settingsOf(resp.Resources[0])
	default:
		for _, resource := range resources {
			all[resource] = KnownSettings{Err: errIncompleteSettings}
		}
		for _, r := range resp.Resources {
			all[r.ResourceName] = settingsOf(r)
		}
	}
	return all
}

func settingsOf(r kmsg.DescribeConfigsResponseResource) KnownSettings {
	if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
		return KnownSettings{Err: err, IsRefused: !kerr.IsRetriable(err) && !errors.Is(err, kerr.UnknownServerError)}
	}
	values := map[string]string{}
	for _, c := range r.Configs {
		if c.Value != nil {
			values[c.Name] = *c.Value
		}
	}
	return KnownSettings{Values: values}
}
