package main

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/check"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/health"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// askStatus asks the running kcoord for its status, and for two kinds of problems: those whose advice is to run kcoord check, and
// nodes that do not respond. It ignores a kcoord that has another upstream. If kcoord refuses the caller, it returns a warning
// about the refusal instead.
func askStatus(ctx context.Context, planned config.Config) (status *adminpb.DescribeStatusResponse, found []check.Finding) {
	var refusal *grpcstatus.Status
	_ = cli.AdminOf(planned).CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		status, err = api.DescribeStatus(ctx, &adminpb.DescribeStatusRequest{})
		refusal = grpcstatus.Convert(err)
		return err
	})
	if refusal.Code() == codes.Unauthenticated {
		return nil, []check.Finding{{Level: check.Warn, Text: "The kcoord on " + planned.Admin + " does not report its problems, because " + refusal.Message() + "."}}
	}
	if status.GetNode().GetUpstream() != planned.Upstream {
		return nil, nil
	}
	return status, runningProblems(planned, status)
}

// runningProblems leaves out the ways around kcoord while only the brokers coordinate. They are part of a roll-out then, and
// package check names its next step.
func runningProblems(planned config.Config, status *adminpb.DescribeStatusResponse) (found []check.Finding) {
	var expected []string
	if c := status.GetNode().GetCondition(); check.OnlyBrokersCoordinate(planned, status) {
		expected = health.MissingSidecars(c)
		for _, f := range c.GetPathFaults() {
			if f.GetBypass() {
				expected = append(expected, f.GetText())
			}
		}
	}
	for _, p := range status.GetAttention() {
		if slices.ContainsFunc(expected, func(text string) bool { return strings.HasPrefix(p.GetText(), text) }) {
			continue
		}
		if health.IsCheck(p.GetCommand()) || health.IsSilentNode(p) {
			found = append(found, check.Finding{Level: levelOf(p, status.GetNode().GetCondition()), Text: health.FromRunning + p.GetText()})
		}
	}
	return found
}

// levelOf returns Fail for a failed check of this node. A denied right is only a warning: the server notices a repair only
// later, and package check tests the rights again.
func levelOf(p *adminpb.Problem, own *adminpb.NodeCondition) check.Level {
	isOwn := slices.ContainsFunc(own.GetFailedChecks(), func(f *adminpb.FailedCheck) bool { return health.CheckText(f) == p.GetText() })
	if isOwn && p.GetKind() != health.RightCheck {
		return check.Fail
	}
	return check.Warn
}

// checkCommandFor returns the command line of kcoord check with the flags of a server. The command works from any folder, and its
// secrets are hidden.
func checkCommandFor(command string, f *cli.ServerFlags, upstream *string, commandConfig string) string {
	var values []any
	add := func(flag string, value *string) {
		if value != nil {
			command, values = command+" "+flag+" %s", append(values, *value)
		}
	}
	addPath := func(flag, path string) {
		if absolute, err := filepath.Abs(path); path != "" && err == nil {
			add(flag, &absolute)
		}
	}
	addPath("--config", f.Config)
	addPath("--properties", f.Properties)
	addPath("--command-config", commandConfig)
	add("--upstream", upstream)
	add("--listen", f.Listen)
	add("--advertise", f.Advertise)
	add("--admin", f.Admin)
	if f.Data != nil {
		addPath("--data", *f.Data)
	}
	for _, s := range f.Set {
		add("--set", new(config.ShownSetting(s)))
	}
	return shell.Command(command, values...)
}
