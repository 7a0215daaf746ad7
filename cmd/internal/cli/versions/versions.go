// Package versions implements kcoord versions, kcoord upgrade and kcoord downgrade, which list and change
// metadata.version.
package versions

import (
	"os"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/metadataversion"
)

// ListCommand is kcoord versions.
type ListCommand struct{ cli.OutputFlag }

// listedVersion is a row of the table of versions, in machine-readable form.
type listedVersion struct {
	Name             string   `yaml:"name"`
	Level            *int     `yaml:"level"` // nil for a version without a feature level
	Release          string   `yaml:"release"`
	IsCompatible     bool     `yaml:"backward_compatible"`
	Changes          []string `yaml:"changes"`
	WhyNotCompatible []string `yaml:"why_not_compatible"`
}

// Run prints every metadata.version and its changes to the records.
func (l ListCommand) Run() error {
	var versions []listedVersion
	for v := range metadataversion.All() {
		listed := listedVersion{Name: v.String(), Release: v.Release(), IsCompatible: v.IsBackwardCompatible(), WhyNotCompatible: v.WhyNotCompatible()}
		if v.Level() != metadataversion.None {
			listed.Level = new(int(v.Level()))
		}
		for _, c := range v.Changes() {
			listed.Changes = append(listed.Changes, c.String())
		}
		versions = append(versions, listed)
	}
	var text strings.Builder
	if err := metadataversion.WriteTable(&text); err != nil {
		return err
	}
	return cli.PrintResult(os.Stdout, l.Output, map[string]any{"versions": versions}, text.String())
}
