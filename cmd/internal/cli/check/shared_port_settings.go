package check

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
)

// takenPorts checks that kcoord's listeners can replace those of the running broker, whose settings may differ from its file.
func (c *checker) takenPorts(ctx context.Context) {
	id, brokers := c.node, c.conn.Metadata.Brokers // c.node may be another broker, unless this one advertises the sidecar
	if c.config.NodeID >= 0 {
		id = int32(c.config.NodeID)
	} else if i := slices.IndexFunc(brokers, func(b kmsg.MetadataResponseBroker) bool { return addressOf(b) == c.conn.Addr }); i >= 0 {
		id = brokers[i].NodeID
	}
	own := cluster.RequestorFunc(func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
		req.SetVersion(1) // the first version with the sources of the values
		return c.conn.Ask(req)
	})
	running, err := brokersettings.ReadRunning(ctx, own, id)
	if err != nil {
		c.add(Fail, "kcoord cannot compare its listeners with those of broker %d: %s. Set node.id to the id of this machine's broker.", id, ShortError(err))
		return
	}
	file, _ := c.config.ReadBrokersFile() // the file was read a moment ago, with kcoord's settings
	c.compareWith(ctx, config.OwnBroker{File: file, Running: running})
}

// compareWith reports the differences that kcoord cannot follow. The later checks see the settings that it does follow.
func (c *checker) compareWith(ctx context.Context, b config.OwnBroker) {
	followed := slices.Clone(c.config.Listeners)
	for i, l := range c.config.Listeners {
		if err := b.Compare(l, !c.hasNotMoved(l)); err != nil {
			c.add(Fail, "kcoord's ports would not behave as the broker's: %v.", err)
		}
		followed[i].SSL = c.config.RunningTLS(l, b)
	}
	c.config = c.config.FollowLimits(b.Running)
	c.config.Listeners = followed
	c.keystores(ctx)
}
