package brokersettings

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

func TestRunningAfterAChange(t *testing.T) {
	type synonyms = []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym
	const ofBroker, static, byDefault = kmsg.ConfigSourceDynamicBrokerConfig, kmsg.ConfigSourceStaticBrokerConfig, kmsg.ConfigSourceDefaultConfig
	broker := cluster.RequestorFunc(func(context.Context, kmsg.Request) (kmsg.Response, error) {
		return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{{Configs: []kmsg.DescribeConfigsResponseResourceConfig{
			{Name: "limit", Value: new("3"), Source: ofBroker, ConfigSynonyms: synonyms{
				{Name: "limit", Value: new("${env:LIMIT}"), Source: ofBroker}, {Name: "limit", Value: new("2"), Source: static},
				{Name: "other", Value: new("9"), Source: static}, {Name: "limit", Value: new("1"), Source: byDefault},
			}},
			{Name: "unset", Value: new("1"), Source: byDefault},
			{Name: "password", Source: static, IsSensitive: true},
		}}}}, nil
	})
	running, err := ReadRunning(t.Context(), broker, 1)
	if got := fmt.Sprint(running, err); got != "{map[limit:3] map[] map[limit:2 unset:]} <nil>" {
		t.Fatal(got)
	}
	for want, c := range map[string]Change{
		"4 [limit]":   {Edits: []Edit{{Key: "limit", Value: "4"}}},
		"3 [limit]":   {IsForCluster: true, Edits: []Edit{{Key: "limit", Value: "4"}}},
		"2 [limit]":   {Edits: []Edit{{Key: "limit", Op: kmsg.IncrementalAlterConfigOpDelete}}},
		"3,4 [limit]": {Edits: []Edit{{Key: "limit", Value: "4", Op: kmsg.IncrementalAlterConfigOpAppend}}},
		"2 [limit a]": {ReplacesAll: true, Edits: []Edit{{Key: "a"}}},
	} {
		after, keys := running.After(c)
		if value, _ := after.Get("limit"); fmt.Sprint(value, " ", keys) != want {
			t.Errorf("%+v: got %s %s, want %s", c, value, keys, want)
		}
	}
}
