package check

import (
	"context"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/downgrades/featureguard"
	"github.com/kcoord/kcoord/internal/model/features"
	mv "github.com/kcoord/kcoord/metadataversion"
)

// AskKcoord asks the running kcoord whether the cluster has the features that kcoord needs. It returns nil if kcoord does not
// answer.
type AskKcoord func(context.Context) *adminpb.ClusterFeatures

// clusterFeatures warns if the cluster has turned off a feature that kcoord's groups or transactional ids need.
func (c *checker) clusterFeatures(ctx context.Context) {
	var off []string
	for _, f := range []mv.Feature{mv.GroupVersion, mv.TransactionVersion} {
		if features.Level(c.conn.Versions, f.String()) == 0 {
			off = append(off, f.String()+"=0")
		}
	}
	if off == nil {
		return
	}
	var answer *adminpb.ClusterFeatures
	if c.isRunning {
		answer = c.askKcoord(ctx)
	}
	for _, low := range answer.GetTooLow() {
		c.add(Warn, "%s", low.GetText())
		c.addCommands(low.GetCommand())
	}
	hasData := c.isRunning || c.config.Data != "" && datafolder.IsUsed(c.config.Data)
	if answer == nil && hasData && featureguard.IsKafka4ForGood(c.conn.Versions) {
		c.add(Warn, "The cluster is at %s. kcoord's groups and transactional ids may need a higher level, but this check got no answer about them from kcoord's admin API. "+
			"Start kcoord if it is stopped, and set KCOORD_TOKEN if it needs a token. Or run kcoord downgrade status.", strings.Join(off, " and "))
	}
}
