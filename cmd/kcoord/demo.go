package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/kcoord/kcoord/cmd/internal/demo"
)

type demoCommand struct{}

// Run runs the demo with this executable.
func (demoCommand) Run(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("demo: cannot find the kcoord executable: %w", err)
	}
	err = demo.Run(ctx, self, os.Stdout)
	if errors.As(err, &interrupted{}) {
		return errors.New("the demo was interrupted and has cleaned up")
	}
	return err
}
