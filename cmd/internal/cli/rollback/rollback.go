// Package rollback implements kcoord downgrade --source. It reads the folders of brokers or a running cluster, and prints
// the report of package cmd/internal/downgrades/rollback.
package rollback

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/downgrades/rollback"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	mv "github.com/kcoord/kcoord/metadataversion"
)

// Check describes a run of kcoord downgrade --source.
type Check struct {
	To            string
	Sources       []string // the folders of brokers, or the address of one
	CommandConfig string
	Output        string
}

// Run prints the report. It returns a refusal unless the rollback is known to be safe.
func (c Check) Run(ctx context.Context) error {
	to, err := mv.ParseTarget(c.To)
	if err != nil {
		return usererror.Mark(err)
	}
	s := rollback.NewSurvey(to)
	switch areFolders, sourceErr := cli.AreFolders(c.Sources); {
	case sourceErr != nil:
		err = sourceErr
	case !areFolders:
		err = readCluster(ctx, s, strings.Join(c.Sources, ","), c.CommandConfig)
	default:
		err = readFolders(ctx, s, c.Sources)
	}
	if err != nil {
		return err
	}
	r := s.Finish()
	if err := cli.PrintResult(os.Stdout, c.Output, r, format(r, to.Release, c.Output == "wide")); err != nil {
		return err
	}
	switch r.Verdict {
	case rollback.Impossible:
		return cli.Refuse(fmt.Errorf("a rollback to Kafka %s is impossible, as the report explains", to.Release))
	case rollback.Lossy:
		return cli.Refuse(fmt.Errorf("a rollback to Kafka %s would lose data, as listed in the report", to.Release))
	case rollback.Unknown:
		return cli.Refuse(fmt.Errorf("cannot tell whether a rollback to Kafka %s would work: the report says what was not checked", to.Release))
	}
	return nil
}
