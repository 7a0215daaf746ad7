// Package status implements kcoord status and kcoord wait. kcoord status prints the server's status as data or on one screen.
package status

import (
	"context"
	"errors"
	"os"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// Command is kcoord status.
type Command struct {
	cli.AdminFlags
	FailIfUnhealthy bool `help:"Also exit with 1 if something needs attention."`
}

// Help returns the details for --help.
func (*Command) Help() string {
	return "The exit code is 1 if a part of the status cannot be read. Problems that the status reports change the exit code only with --fail-if-unhealthy. " +
		"With -o wide, the output may exceed one screen."
}

// Run prints the status. If a part is unknown, it prints the others and then fails.
func (c *Command) Run(ctx context.Context) error {
	return c.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		status, err := api.DescribeStatus(ctx, &adminpb.DescribeStatusRequest{})
		if err != nil {
			return err
		}
		r := newReport(status)
		s := screen{style: cli.OutputStyle(c.Output), isWide: c.Output == "wide"}
		if err := cli.PrintResult(os.Stdout, c.Output, r, s.format(r)); err != nil {
			return err
		}
		switch {
		case len(r.Unknown) > 0:
			return errors.New("the status is incomplete, because some parts are unknown")
		case c.FailIfUnhealthy && !r.Healthy:
			return errors.New("something needs attention")
		}
		return nil
	})
}
