package main

import (
	"context"
	"errors"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/server"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

type serveCommand struct {
	Upstream *string `placeholder:"HOST:PORT" help:"Address of the broker."`
	cli.ServerFlags
}

// Run runs kcoord in front of a broker until the user interrupts it.
func (s *serveCommand) Run(ctx context.Context) error {
	upstream := cli.FlagSetting("upstream", s.Upstream)
	load := func() (config.Config, error) { return s.Load(nil, upstream...) }
	c, err := s.LoadForStart(upstream...)
	if err != nil {
		return err
	}
	if c.Upstream == "" {
		cli.PrintWarnings(c.Warnings)
		return usererror.Mark(errors.New("set the broker's address with --upstream HOST:PORT (kcoord dev needs no broker)"))
	}
	if c.Data == "" {
		return usererror.Mark(errors.New("set the data folder with --data DIR"))
	}
	return server.Run(ctx, server.Options{Config: c, Load: load, Version: version, CheckCommand: checkCommandFor("kcoord check", &s.ServerFlags, s.Upstream, "")})
}
