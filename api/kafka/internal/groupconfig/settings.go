package groupconfig

import (
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

// The settings that a group can have.
const (
	sessionTimeout     = "consumer.session.timeout.ms"
	heartbeatInterval  = "consumer.heartbeat.interval.ms"
	assignmentInterval = "consumer.assignment.interval.ms"
)

var names = []string{sessionTimeout, heartbeatInterval, assignmentInterval}

// overrides contains the values that were set for one group, by name. It never changes.
type overrides map[string]time.Duration

// parse returns the values that were set for the group itself. The others are the broker's defaults, which may differ
// from kcoord's.
func parse(configs []kmsg.DescribeConfigsResponseResourceConfig) (own overrides) {
	for i := range configs {
		c := &configs[i]
		if c.Source != kmsg.ConfigSourceGroupConfig || c.Value == nil {
			continue
		}
		if ms, err := strconv.ParseInt(strings.TrimSpace(*c.Value), 10, 32); err == nil && ms >= 0 {
			if own == nil {
				own = overrides{}
			}
			own[c.Name] = time.Duration(ms) * time.Millisecond
		}
	}
	return own
}

// bounds contains the default settings of groups, and the lowest and highest values that an override may have.
type bounds struct{ defaults, least, most group.ConsumerSettings }

// apply returns all settings of a group. As in Kafka, a value beyond its limit is replaced by the limit.
func (b *bounds) apply(own overrides) group.ConsumerSettings {
	s := b.defaults
	set := func(field *time.Duration, name string, least, most time.Duration) {
		if value, ok := own[name]; ok {
			*field = min(max(value, least), most)
		}
	}
	set(&s.SessionTimeout, sessionTimeout, b.least.SessionTimeout, b.most.SessionTimeout)
	set(&s.HeartbeatInterval, heartbeatInterval, b.least.HeartbeatInterval, b.most.HeartbeatInterval)
	set(&s.AssignmentInterval, assignmentInterval, b.least.AssignmentInterval, b.most.AssignmentInterval)
	if s.HeartbeatInterval >= s.SessionTimeout { // can happen, because the broker validates a group's settings against the broker's defaults, not kcoord's
		s.HeartbeatInterval = max(s.SessionTimeout/3, time.Millisecond)
	}
	return s
}
