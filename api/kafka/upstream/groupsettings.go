package upstream

import (
	"context"
	"errors"
	"os"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/groupconfig"
	"github.com/kcoord/kcoord/coordinator/group"
)

// GroupSettings returns the cache of the settings that kafka-configs has set for single groups.
func (b *Broker) GroupSettings() *groupconfig.Cache { return b.groupSettings }

// GroupSettingsChanged must be called after the broker has answered a client's request to change the settings of groups.
func (b *Broker) GroupSettingsChanged(groups []string) { b.groupSettings.Changed(groups) }

// ConfigureGroups sets the default settings of groups, and the limits for per-group overrides.
func (b *Broker) ConfigureGroups(defaults, least, most group.ConsumerSettings) {
	b.groupSettings.Configure(defaults, least, most)
}

// groupConfigs implements groupconfig.Broker. Its link connects when the first consumer group needs it.
type groupConfigs struct {
	b *Broker
	l *link
}

// CanDescribe reports whether the broker is up, and is Kafka 4.0 or later. Older brokers log an error if they are asked for a
// group's settings.
func (g groupConfigs) CanDescribe() bool {
	return g.b.supports(kmsg.ConsumerGroupHeartbeat, 1) && g.b.Down() == nil
}

func (g groupConfigs) Describe(ctx context.Context, req *kmsg.DescribeConfigsRequest) (*kmsg.DescribeConfigsResponse, error) {
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	ask := func() error {
		if err := g.l.open(ctx); err != nil {
			return err
		}
		return g.l.ask(ctx, req, resp)
	}
	wasOpen := g.l.nc != nil
	err := ask()
	if err != nil && wasOpen && !errors.Is(err, os.ErrDeadlineExceeded) { // retry, because the broker may have closed the connection as idle
		err = ask()
	}
	return resp, err
}

func (g groupConfigs) Close() { g.l.close() }
