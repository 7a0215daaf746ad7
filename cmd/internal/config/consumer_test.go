package config

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
)

func TestConsumerGroupSettingsReload(t *testing.T) {
	next := load(t, Sources{Properties: write(t, t.TempDir(), "a.properties", `
group.consumer.min.session.timeout.ms=500
group.consumer.session.timeout.ms=3000
group.consumer.max.size=20
group.consumer.migration.policy=UPGRADE
group.consumer.assignors=org.apache.kafka.coordinator.group.assignor.RangeAssignor, uniform
group.consumer.min.heartbeat.interval.ms=100
group.consumer.heartbeat.interval.ms=200
group.coordinator.rebalance.protocols=classic
`)})
	c, _ := load(t, Sources{}).Reload(next)
	got, want := c.Group.Consumer, group.ConsumerSettings{SessionTimeout: 3 * time.Second, HeartbeatInterval: 200 * time.Millisecond, AssignmentInterval: time.Second}
	if got.Settings != want || got.MaxSize != 20 || got.Migration != group.MigrateUpgrade || !slices.Equal(got.Assignors, []string{"range", "uniform"}) ||
		c.MinConsumerSettings.SessionTimeout != 500*time.Millisecond || c.MaxConsumerSettings.SessionTimeout != time.Minute {
		t.Errorf("after a reload: %+v", got)
	}
	if !next.OnlyClassicGroups || c.OnlyClassicGroups {
		t.Error("the protocols must change with a restart, and only then")
	}
}

// TestConsumerGroupSettingsOfEarlierReleases has values that releases accepted because they ignored them.
func TestConsumerGroupSettingsOfEarlierReleases(t *testing.T) {
	for text, warning := range map[string]string{
		"group.consumer.assignors=com.example.Mine":                                       `ignoring "com.example.Mine"`,
		"group.consumer.max.size=${env:MISSING}":                                          "its placeholder has no value",
		"group.consumer.min.session.timeout.ms=1\ngroup.consumer.session.timeout.ms=5000": "will time out",
	} {
		c := load(t, Sources{Properties: write(t, t.TempDir(), "a.properties", text)})
		if !strings.Contains(strings.Join(c.Warnings, "\n"), warning) || len(c.Group.Consumer.Assignors) != 2 {
			t.Errorf("%s: warnings %q, assignors %q", text, c.Warnings, c.Group.Consumer.Assignors)
		}
	}
}
