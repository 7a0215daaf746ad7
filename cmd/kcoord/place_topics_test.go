package main

import (
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/config"
)

func TestCheckRepeatsItsSettingsWithoutSecrets(t *testing.T) {
	c := checkCommand{Upstream: new("k:1"), ServerFlags: cli.ServerFlags{Config: "my node.yaml", Set: []string{"listener.name.a.upstream.sasl.password=x"}}}
	const want = "kcoord place-topics --config 'my node.yaml' --set 'listener.name.a.upstream.sasl.password=[hidden]' --set upstream=k:1 --command-config admin.properties --yes"
	if got := c.placeTopics(config.SSL); got != want {
		t.Errorf("got %s", got)
	}
}
