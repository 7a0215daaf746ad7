package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/kcoord/kcoord/cmd/internal/cli/demo"
)

type demoCommand struct {
	Part *string `arg:"" optional:"" enum:"records,fence,downgrade,old-clients,quorum,undo" help:"Run only this part (default: all)."`
}

// Help lists the parts of the demo.
func (demoCommand) Help() string {
	text := "Each part starts real processes in a temporary folder, and checks what it shows. The parts are:\n"
	for _, p := range demo.Parts {
		text += fmt.Sprintf("\n  %-12s %s", p.Name, p.Summary)
	}
	return text
}

// Run runs the demo with this executable.
func (d demoCommand) Run(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("demo: cannot find the kcoord executable: %w", err)
	}
	// By default, a closed pipe or terminal would end the demo before it has cleaned up.
	signal.Ignore(syscall.SIGPIPE)
	ctx, stop := untilHangup(ctx)
	defer stop()
	part := ""
	if d.Part != nil {
		part = *d.Part
	}
	err = demo.Run(ctx, self, part, os.Stdout)
	if errors.Is(err, syscall.EPIPE) || err != nil && ctx.Err() != nil {
		return errors.New("the demo was interrupted and has cleaned up")
	}
	return err
}
