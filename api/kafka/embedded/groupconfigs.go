package embedded

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

// groupConfigs stores the per-group settings in place of kfake, which lacks some of them, checks no values, and loses them when
// it is killed. Requests that also name other resources are left to kfake. kfake runs one control function at a time.
type groupConfigs struct {
	settings map[string]groupSetting
	file     string                      // empty: the values are kept in memory
	values   map[string]map[string]int64 // by group and name
}

// groupSetting is the default, the lowest and the highest value of a per-group setting, in milliseconds.
type groupSetting struct{ def, least, most int64 }

const (
	sessionTimeout    = "consumer.session.timeout.ms"
	heartbeatInterval = "consumer.heartbeat.interval.ms"
)

func (b *Broker) keepGroupConfigs(o Options) error {
	if o.GroupDefaults == (group.ConsumerSettings{}) {
		return nil
	}
	ms := func(def, least, most time.Duration) groupSetting {
		return groupSetting{def.Milliseconds(), least.Milliseconds(), most.Milliseconds()}
	}
	def, least, most := o.GroupDefaults, o.GroupMin, o.GroupMax
	g := &groupConfigs{values: map[string]map[string]int64{}, settings: map[string]groupSetting{
		sessionTimeout:                    ms(def.SessionTimeout, least.SessionTimeout, most.SessionTimeout),
		heartbeatInterval:                 ms(def.HeartbeatInterval, least.HeartbeatInterval, most.HeartbeatInterval),
		"consumer.assignment.interval.ms": ms(def.AssignmentInterval, least.AssignmentInterval, most.AssignmentInterval),
	}}
	if o.DataDir != "" {
		g.file = filepath.Join(o.DataDir, "kcoord_group_configs.json")
		if _, err := readJSON(g.file, &g.values); err != nil {
			return fmt.Errorf("embedded: read the settings of groups: %w", err)
		}
	}
	b.cluster.ControlKey(int16(kmsg.IncrementalAlterConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.cluster.KeepControl()
		resp, ok := g.alter(req.(*kmsg.IncrementalAlterConfigsRequest))
		return resp, nil, ok
	})
	b.cluster.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.cluster.KeepControl()
		resp, ok := g.describe(req.(*kmsg.DescribeConfigsRequest))
		return resp, nil, ok
	})
	return nil
}

func (g *groupConfigs) alter(req *kmsg.IncrementalAlterConfigsRequest) (kmsg.Response, bool) {
	if slices.ContainsFunc(req.Resources, func(r kmsg.IncrementalAlterConfigsRequestResource) bool {
		return r.ResourceType != kmsg.ConfigResourceTypeGroupConfig
	}) {
		return nil, false
	}
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	for _, r := range req.Resources {
		out := kmsg.IncrementalAlterConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		if values, refusal := g.altered(r); refusal != "" {
			out.ErrorCode, out.ErrorMessage = kerr.InvalidConfig.Code, &refusal
		} else if !req.ValidateOnly {
			if err := g.store(r.ResourceName, values); err != nil {
				out.ErrorCode, out.ErrorMessage = kerr.UnknownServerError.Code, new(err.Error())
			}
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp, true
}

// altered returns the values of a group after a change, or the reason why the change is invalid.
func (g *groupConfigs) altered(r kmsg.IncrementalAlterConfigsRequestResource) (values map[string]int64, refusal string) {
	values = map[string]int64{}
	maps.Copy(values, g.values[r.ResourceName])
	for _, c := range r.Configs {
		setting, isKnown := g.settings[c.Name]
		if !isKnown {
			return nil, "Unknown group config name: " + c.Name
		}
		if c.Op == kmsg.IncrementalAlterConfigOpDelete {
			delete(values, c.Name)
			continue
		}
		if c.Op != kmsg.IncrementalAlterConfigOpSet || c.Value == nil {
			return nil, c.Name + " can only be set or deleted"
		}
		n, err := strconv.ParseInt(strings.TrimSpace(*c.Value), 10, 32)
		if err != nil || n < setting.least || n > setting.most {
			return nil, fmt.Sprintf("%s must be in the range %d to %d inclusive.", c.Name, setting.least, setting.most)
		}
		values[c.Name] = n
	}
	if g.value(values, sessionTimeout) <= g.value(values, heartbeatInterval) {
		return nil, sessionTimeout + " must be greater than " + heartbeatInterval
	}
	return values, ""
}

func (g *groupConfigs) value(values map[string]int64, name string) int64 {
	if n, ok := values[name]; ok {
		return n
	}
	return g.settings[name].def
}

func (g *groupConfigs) store(id string, values map[string]int64) error {
	g.values[id] = values
	if len(values) == 0 {
		delete(g.values, id)
	}
	if g.file == "" {
		return nil
	}
	return writeJSON(g.file, g.values)
}

func (g *groupConfigs) describe(req *kmsg.DescribeConfigsRequest) (kmsg.Response, bool) {
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	for _, r := range req.Resources {
		if r.ResourceType != kmsg.ConfigResourceTypeGroupConfig {
			return nil, false
		}
		out, values := kmsg.DescribeConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}, g.values[r.ResourceName]
		for _, name := range slices.Sorted(maps.Keys(g.settings)) {
			c := kmsg.DescribeConfigsResponseResourceConfig{
				Name: name, Value: new(strconv.FormatInt(g.value(values, name), 10)), Source: kmsg.ConfigSourceDefaultConfig, ConfigType: kmsg.ConfigTypeInt,
			}
			if _, isSet := values[name]; isSet {
				c.Source = kmsg.ConfigSourceGroupConfig
			}
			if len(r.ConfigNames) == 0 || slices.Contains(r.ConfigNames, name) {
				out.Configs = append(out.Configs, c)
			}
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp, true
}
