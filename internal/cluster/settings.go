package cluster

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Settings returns some settings of a broker. Those that the broker lacks are missing.
func Settings(ctx context.Context, s Sender, node int32, names ...string) (map[string]string, error) {
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(node)), ConfigNames: names},
	}}
	resp, err := req.RequestWith(ctx, Broker(s, node))
	if err != nil {
		return nil, fmt.Errorf("reading %s of broker %d: %w", strings.Join(names, ", "), node, err)
	}
	values := map[string]string{}
	for _, resource := range resp.Resources {
		if err := kerr.ErrorForCode(resource.ErrorCode); err != nil {
			return nil, fmt.Errorf("reading %s of broker %d needs DescribeConfigs on the cluster: %w", strings.Join(names, ", "), node, err)
		}
		for _, c := range resource.Configs {
			if c.Value != nil {
				values[c.Name] = *c.Value
			}
		}
	}
	return values, nil
}
