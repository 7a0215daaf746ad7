package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/check"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

// checkCommand takes the same settings as kcoord serve, or as kcoord watch.
type checkCommand struct {
	Upstream *string `placeholder:"HOST:PORT" help:"Address of the broker's own listener."`

	Watch         bool   `help:"Check only what kcoord watch needs, and show its rights."`
	CommandConfig string `placeholder:"FILE" help:"With --watch: properties file of a Kafka client, with its brokers and its SASL and TLS settings."`
	cli.OutputFlag
	cli.ServerFlags
}

// checkReport is the output for programs.
type checkReport struct {
	Failures int             `yaml:"failures"`
	Warnings int             `yaml:"warnings"`
	Findings []check.Finding `yaml:"findings"`
}

var levelColors = map[check.Level]table.Color{check.OK: table.Green, check.Warn: table.Yellow, check.Fail: table.Red}

// Run prints what would not work. It changes nothing.
func (c *checkCommand) Run(ctx context.Context) error {
	planned, err := c.load()
	if err != nil {
		return err
	}
	if planned.Upstream == "" {
		cli.PrintWarnings(planned.Warnings)
		return usererror.Errorf("set the broker's address with --upstream HOST:PORT")
	}
	cluster, err := datafolder.ClusterOf(planned.Data)
	if err != nil {
		return err
	}
	status, problems := askStatus(ctx, planned)
	var found []check.Finding
	if c.Watch {
		found = check.Watch(ctx, planned, cluster)
	} else {
		found = check.All(ctx, planned, cluster, status, askAdmin(cli.AdminOf(planned)))
	}
	found = check.Merge(found, problems)
	report := checkReport{Findings: found}
	var text strings.Builder
	for i := range found {
		f := &found[i]
		if f.Command == check.PlaceTopics {
			f.Command = c.placeTopics(planned.Account.Protocol)
		}
		text.WriteString(formatFinding(*f))
		switch f.Level {
		case check.Fail:
			report.Failures++
		case check.Warn:
			report.Warnings++
		}
	}
	if err := cli.PrintResult(os.Stdout, c.Output, report, text.String()); err != nil || report.Failures == 0 {
		return err
	}
	return fmt.Errorf("%d of %d checks failed", report.Failures, len(found))
}

func formatFinding(f check.Finding) string {
	lines := strings.Split(cli.Advice(cli.WrapText(table.Plain(f.Text), 74)), "\n")
	for line := range strings.Lines(f.Settings + f.Command) { // not wrapped, so that it can be copied
		lines = append(lines, "  "+table.Plain(strings.TrimSuffix(line, "\n")))
	}
	level := table.StyleFor(os.Stdout).Paint(levelColors[f.Level], fmt.Sprintf("%-4s", f.Level))
	return level + "  " + strings.Join(lines, "\n      ") + "\n"
}

// placeTopics returns the command line of kcoord place-topics, with the same settings as this check.
func (c *checkCommand) placeTopics(protocol config.Protocol) string {
	format := check.PlaceTopics
	var values []any
	add := func(flag, value string) {
		if value != "" {
			format, values = format+" "+flag+" %s", append(values, value)
		}
	}
	add("--config", c.Config)
	add("--properties", c.Properties)
	for _, s := range c.Set {
		add("--set", config.ShownSetting(s))
	}
	for _, s := range slices.Concat(cli.FlagSetting("listen", c.Listen), cli.FlagSetting("advertise", c.Advertise), cli.FlagSetting("upstream", c.Upstream)) {
		add("--set", s.Key+"="+s.Value)
	}
	if protocol != config.Plaintext {
		add("--command-config", "admin.properties")
	}
	return shell.Command(format+" --yes", values...)
}

// askAdmin returns a function that asks the admin API for the cluster's features. If that API is off, the address in admin is
// empty.
func askAdmin(admin *cli.AdminFlags) check.AskKcoord {
	return func(ctx context.Context) *adminpb.ClusterFeatures {
		var resp *adminpb.DescribeVersionsResponse
		// Ignore the error. If the call fails, the report of kcoord check suggests another command. That command has flags for
		// credentials, and shows the error.
		_ = admin.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
			resp, err = api.DescribeVersions(ctx, &adminpb.DescribeVersionsRequest{})
			return err
		})
		return resp.GetClusterFeatures()
	}
}

func (c *checkCommand) load() (config.Config, error) {
	upstream := cli.FlagSetting("upstream", c.Upstream)
	if c.Watch {
		return c.LoadForWatch(c.CommandConfig, upstream...)
	}
	if c.CommandConfig != "" {
		return config.Config{}, usererror.Errorf("--command-config needs --watch: kcoord serve takes its account from the upstream.* settings")
	}
	planned, err := c.Load(nil, upstream...)
	if err == nil && planned.Upstream == "" && reflect.ValueOf(c.ServerFlags).IsZero() && isInstalled() {
		c.Config = installedSettings
		return c.Load(nil)
	}
	return planned, err
}

// installedSettings is the file that kcoord's service reads.
const installedSettings = "/etc/kcoord/kcoord.yaml"

// isInstalled reports whether installedSettings may exist. If this user may not see it, reading it gives the better error.
func isInstalled() bool {
	_, err := os.Stat(installedSettings)
	return !errors.Is(err, os.ErrNotExist)
}
