// Package status implements kcoord status. It asks the admin API, condenses the answers into a report, and prints that as
// data or on one screen. A part that it cannot read counts as unknown, and never as healthy.
package status

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// Command is kcoord status.
type Command struct{ cli.AdminFlags }

// Help returns the details for --help.
func (*Command) Help() string {
	return "The exit code is 1 if a part of the status cannot be read. Problems that the status reports do not change the exit code: for those, scripts can test the field healthy of -o json. " +
		"With -o wide, the output may exceed one screen."
}

// Run prints the status. If a part is unknown, it prints the others and then fails.
func (c *Command) Run(ctx context.Context) error {
	return c.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		a, err := ask(ctx, api)
		if err != nil {
			return err
		}
		r := newReport(a, time.Now())
		s := screen{style: cli.OutputStyle(c.Output), isWide: c.Output == "wide", flags: c.ConnectionFlags()}
		if err := cli.PrintResult(os.Stdout, c.Output, r, s.format(r)); err != nil {
			return err
		}
		if len(r.Unknown) > 0 {
			return errors.New("the status is incomplete, because some parts are unknown")
		}
		return nil
	})
}
