package check

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// takenPorts checks that kcoord's listeners can replace those of the running broker, whose settings may differ from its file.
func (c *checker) takenPorts(ctx context.Context) {
	file, _ := c.config.ReadBrokersFile()          // the file was read a moment ago, with kcoord's settings
	id, brokers := c.node, c.conn.Metadata.Brokers // c.node may be another broker, unless this one advertises the sidecar
	if configured := c.config.BrokerID(file); configured >= 0 {
		id = configured
	} else if i := slices.IndexFunc(brokers, func(b kmsg.MetadataResponseBroker) bool { return addressOf(b) == c.conn.Addr }); i >= 0 {
		id = brokers[i].NodeID
	}
	own := cluster.RequestorFunc(func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
		req.SetVersion(1) // the first version with the sources of the values
		return c.conn.Ask(req)
	})
	switch running, err := brokersettings.ReadRunning(ctx, own, id); {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		c.hiddenSettings(id, sidecars.ListenersOf(file.Values).InterBroker)
	case err != nil:
		c.add(Fail, "kcoord cannot compare its listeners with those of broker %d: %s. Set node.id to the id of this machine's broker.", id, ShortError(err))
	default:
		c.compareWith(config.OwnBroker{File: file, Running: running})
	}
}

// hiddenSettings fails if a port cannot open without the broker's settings. In any case, checker.settings warns about them.
func (c *checker) hiddenSettings(broker int32, replication string) {
	all := c.config.Listeners
	i := slices.IndexFunc(all, func(l config.Listener) bool { return l.Name != replication && l.HidesTLS() })
	if i < 0 {
		return
	}
	text := fmt.Sprintf("kcoord's account may not read the settings of broker %d. So after a restart of kcoord or the broker, the port of listener %s stays closed.", broker, all[i].Name)
	if r := slices.IndexFunc(all, func(l config.Listener) bool { return l.Name == replication }); r >= 0 && !c.hasNotMoved(all[i]) {
		c.openAddress = advertisedBy(all[r])
		text += " Listener " + replication + " stays open, so use its settings in admin.properties."
	}
	c.add(Fail, "%s", text)
	c.addGrant("DescribeConfigs", onCluster)
}

// compareWith reports the differences that kcoord cannot follow. The later checks see the settings that it does follow.
func (c *checker) compareWith(b config.OwnBroker) {
	followed := slices.Clone(c.config.Listeners)
	for i, l := range c.config.Listeners {
		followed[i].SSL = c.config.RunningTLS(l, b)
		if err := b.Compare(followed[i], !c.hasNotMoved(l)); err != nil {
			c.addShared("kcoord's ports would not behave as the broker's: %v.", err)
		}
		if l.Protocol.HasTLS() && l.SSL != followed[i].SSL {
			if _, err := ssl.Open(l.SSL); err != nil { // the dates do not matter, because kcoord follows the broker before it opens the port
				c.addShared("kcoord could not start (%v). Keep that file, or name the new one in server.properties.", err)
			}
		}
	}
	c.config = c.config.FollowLimits(b.Running)
	c.config.Listeners, c.followsBroker = followed, true
}
