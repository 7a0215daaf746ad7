// Package versions implements kcoord versions, kcoord upgrade and kcoord downgrade, which list and change
// metadata.version.
package versions

import (
	"os"

	"github.com/kcoord/kcoord/metadataversion"
)

// ListCommand is kcoord versions.
type ListCommand struct{}

// Run prints every metadata.version and its changes to the records.
func (ListCommand) Run() error { return metadataversion.WriteTable(os.Stdout) }
