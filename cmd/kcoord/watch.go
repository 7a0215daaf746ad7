package main

import (
	"context"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/server"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

type watchCommand struct {
	Upstream      *string  `placeholder:"HOST:PORT" help:"Addresses of one or more brokers, separated by commas."`
	Data          *string  `placeholder:"DIR" help:"Data folder for the history."`
	CommandConfig string   `placeholder:"FILE" help:"Properties file of a Kafka client, with its brokers and its SASL and TLS settings."`
	Admin         *string  `placeholder:"HOST:PORT" help:"Address of the gRPC admin API, which kcoord's commands use (default: 127.0.0.1:9094)."`
	HTTP          *string  `name:"http" placeholder:"HOST:PORT" help:"Address for the page, metrics and health checks (default: only the page, on a free port)."`
	Properties    string   `placeholder:"FILE" help:"File with settings in Kafka's format."`
	Config        string   `placeholder:"FILE" help:"File with settings in YAML."`
	Set           []string `sep:"none" placeholder:"KEY=VALUE" help:"Set any setting; kcoord config explain lists the keys. May be repeated."`
	LogLevel      *string  `placeholder:"LEVEL" help:"Log level: trace, debug, info, warn or error (default: info)."`
	LogFormat     *string  `placeholder:"FORMAT" help:"Log format: console, json or auto (default: auto)."`
}

// Run watches a cluster until the user interrupts it.
func (w *watchCommand) Run(ctx context.Context) error {
	flags := cli.ServerFlags{
		Admin: w.Admin, HTTP: w.HTTP, Data: w.Data, Properties: w.Properties, Config: w.Config, Set: w.Set, LogLevel: w.LogLevel, LogFormat: w.LogFormat,
	}
	load := func() (config.Config, error) {
		return flags.LoadForWatch(w.CommandConfig, cli.FlagSetting("upstream", w.Upstream)...)
	}
	c, err := load()
	switch {
	case err != nil:
		return err
	case c.Upstream == "":
		cli.PrintWarnings(c.Warnings)
		return usererror.Errorf("set a broker's address with --upstream HOST:PORT")
	case c.Data == "":
		return usererror.Errorf("set the data folder with --data DIR")
	}
	cli.WarnOfInstalledAdmin(c)
	check := checkCommandFor("kcoord check --watch", &flags, w.Upstream, w.CommandConfig)
	return server.Run(ctx, server.Options{Config: c, Load: load, Version: version, CheckCommand: check})
}
