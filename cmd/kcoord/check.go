package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/kcoord/kcoord/internal/check"
	"github.com/kcoord/kcoord/internal/datafolder"
	"github.com/kcoord/kcoord/internal/table"
	"github.com/kcoord/kcoord/internal/usererror"
)

type checkCommand struct {
	Upstream  string `required:"" placeholder:"HOST:PORT" help:"Address of the broker's own listener."`
	Listen    string `placeholder:"HOST:PORT" default:"127.0.0.1:9092" help:"Planned address of kcoord for Kafka clients (default: ${default})."`
	Advertise string `placeholder:"HOST:PORT" help:"Planned address at which clients reach kcoord (default: that of --listen)."`
	Data      string `placeholder:"DIR" help:"Planned data folder."`
}

var levelColors = map[check.Level]table.Color{check.OK: table.Green, check.Warn: table.Yellow, check.Fail: table.Red}

// Run prints what would not work. It changes nothing.
func (c *checkCommand) Run(ctx context.Context) error {
	if strings.Contains(c.Upstream, ",") {
		return usererror.Errorf("--upstream %s: check one broker at a time", c.Upstream)
	}
	if !isHostPort(c.Upstream) {
		return usererror.Errorf("--upstream %s: use the form HOST:PORT", c.Upstream)
	}
	cluster, err := datafolder.ClusterOf(c.Data)
	if err != nil {
		return err
	}
	found := check.All(ctx, check.Options{Upstream: c.Upstream, Listen: c.Listen, Advertise: c.Advertise, Data: c.Data, Cluster: cluster})
	style := table.StyleFor(os.Stdout)
	fails := 0
	for _, f := range found {
		lines := strings.Split(wrapText(table.Plain(f.Text), 74), "\n")
		fmt.Printf("%s  %s\n", style.Paint(levelColors[f.Level], fmt.Sprintf("%-4s", f.Level)), strings.Join(lines, "\n      "))
		if f.Level == check.Fail {
			fails++
		}
	}
	if fails > 0 {
		return fmt.Errorf("%d of %d checks failed", fails, len(found))
	}
	return nil
}
