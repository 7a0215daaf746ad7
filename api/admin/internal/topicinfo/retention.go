package topicinfo

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
)

// maxRetentionAge is how long an answer about a retention time is reused.
const maxRetentionAge = time.Minute

// RecordRetention returns how long some topics keep their records.
func (c *Client) RecordRetention(ctx context.Context, topics []string) map[string]lag.Setting {
	settings := map[string]lag.Setting{}
	for topic, known := range c.settings.OfTopics(ctx, c.raw, topics, maxRetentionAge, cluster.CleanupPolicyKey, cluster.RecordRetentionKey) {
		settings[topic] = retentionOf(known.RecordRetention(), known.Err)
	}
	return settings
}

// OffsetRetention returns how long the brokers keep the offsets of an idle group. It asks only one broker.
func (c *Client) OffsetRetention(ctx context.Context) lag.Setting {
	known := c.settings.OfBroker(ctx, cluster.Through(c.raw), cluster.AnyBroker, maxRetentionAge, cluster.OffsetsRetentionKey)
	return retentionOf(known.OffsetsRetention(), known.Err)
}

// retentionOf converts the result of reading a retention time into a lag.Setting. If the read has failed for another reason than
// a missing right, retentionOf falls back to the last known retention time.
func retentionOf(lastKnown time.Duration, err error) lag.Setting {
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return lag.Setting{Unknown: "kcoord's account lacks the right DescribeConfigs on the topic"}
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return lag.Setting{Unknown: "kcoord's account lacks the right DescribeConfigs on the cluster"}
	case lastKnown == cluster.Forever:
		return lag.Setting{}
	case lastKnown > 0:
		return lag.Setting{Time: lastKnown}
	case err != nil:
		return lag.Setting{Unknown: Explain(err).Error()}
	}
	return lag.Setting{Unknown: "the broker has not reported it"}
}
