package check

import (
	"context"
	"strings"

	"github.com/kcoord/kcoord/internal/cluster"
)

// offsetsCleanup warns if the cleanup policy of __consumer_offsets lets retention delete its records. It stays silent if the
// account may not read that policy, because other checks report the missing right.
func (c *checker) offsetsCleanup(ctx context.Context) {
	settings := new(cluster.SettingsCache).OfTopics(ctx, c.client, []string{offsetsTopic}, 0, cluster.CleanupPolicyKey)
	if policy := settings[offsetsTopic].Values[cluster.CleanupPolicyKey]; strings.Contains(policy, "delete") {
		c.add(Warn, "%s has cleanup.policy=%s, so retention deletes the last commits of idle groups. The brokers lose these offsets at their next restart or election. "+
			"Set cleanup.policy=compact for this topic.", offsetsTopic, policy)
	}
}
