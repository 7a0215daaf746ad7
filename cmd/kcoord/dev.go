package main

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/kafka/embedded"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/server"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

type devCommand struct{ cli.ServerFlags }

// devDefaults are the default settings of kcoord dev. With them, the other commands of kcoord find its admin API, and a consumer
// gets its partitions at once.
var devDefaults = []config.Setting{
	{Key: "admin", Value: cli.DefaultAdmin},
	{Key: "group.initial.rebalance.delay.ms", Value: "0"},
}

// Run runs kcoord with an embedded broker until the user interrupts it.
func (d *devCommand) Run(ctx context.Context) (err error) {
	load := func() (config.Config, error) { return d.Load(devDefaults) }
	c, err := load()
	if err != nil {
		return err
	}
	if err := checkDevSettings(c); err != nil {
		return err
	}
	if c.Data == "" {
		if c.Data, err = os.MkdirTemp("", "kcoord-dev-"); err != nil {
			return usererror.Errorf("cannot create a temporary folder: %w: set a data folder with --data DIR", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(c.Data)) }()
	}
	cli.WarnOfInstalledAdmin(c)
	const check = "kcoord status -o wide" // the command that messages suggest; kcoord check would need a separate broker
	return server.Run(ctx, server.Options{Config: c, Load: load, Version: version, CheckCommand: check, StartBroker: startEmbedded})
}

// checkDevSettings refuses the settings that need a real broker.
func checkDevSettings(c config.Config) error {
	for _, l := range c.Listeners {
		host, _, _ := net.SplitHostPort(l.Listen)
		switch {
		case !l.GatewayListen.Empty():
			return usererror.Errorf("kcoord dev has an embedded broker and cannot be a gateway: remove gateway.listen, or run kcoord serve")
		case l.Upstream.Servers != nil:
			return usererror.Errorf("kcoord dev has an embedded broker: remove upstream, or run kcoord serve")
		case l.Upstream.Protocol != config.Plaintext, c.Account.Protocol != config.Plaintext:
			return usererror.Errorf("kcoord dev has an embedded broker: remove upstream.security.protocol, or run kcoord serve")
		case l.Protocol.HasSASL():
			return usererror.Errorf("the embedded broker of kcoord dev has no users for SASL: make listener %s PLAINTEXT or SSL, or run kcoord serve", l.Name)
		case c.Authorize:
			return usererror.Errorf("the embedded broker of kcoord dev has no ACLs: remove authorization.enable, or run kcoord serve")
		case l.Advertise == "" && (host == "" || net.ParseIP(host).IsUnspecified()):
			setting := "--advertise HOST:PORT"
			if len(c.Listeners) > 1 {
				setting = "advertised.listeners"
			}
			return usererror.Errorf("clients cannot connect to %s: set an address of this machine with %s", l.Listen, setting)
		}
	}
	return nil
}

// startEmbedded starts the embedded broker. It keeps its topics in the data folder, next to the coordinator's log.
func startEmbedded(c config.Config, advertised string, log zerolog.Logger) (*embedded.Broker, error) {
	folder := filepath.Join(c.Data, datafolder.EmbeddedFolder)
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return nil, err
	}
	return embedded.Start(embedded.Options{
		Advertised: advertised, DataDir: folder, AutoCreateTopics: c.AutoCreateTopics, Partitions: c.NumPartitions, Log: log,
		GroupDefaults: c.Group.Consumer.Settings, GroupMin: c.MinConsumerSettings, GroupMax: c.MaxConsumerSettings,
	})
}
