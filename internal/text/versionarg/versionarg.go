// Package versionarg checks a metadata.version that a user has typed. The parsers of package metadataversion read each
// number as a feature level, but users also write 4 for Kafka 4.
package versionarg

import (
	"fmt"
	"strconv"
	"strings"
)

// levels maps each ambiguous number to the metadata.version with that feature level. A number is ambiguous if it is both a
// feature level and a major version of Kafka.
var levels = map[int]string{1: "3.0-IV1", 2: "3.1-IV0", 3: "3.2-IV0", 4: "3.3-IV0"}

// Check returns an error if a number is ambiguous, because it could mean either a release or a feature level.
func Check(text string) error {
	n, _ := strconv.Atoi(strings.TrimSpace(text))
	if name, isAmbiguous := levels[n]; isAmbiguous {
		return fmt.Errorf("%[1]d may be a release or a feature level: write %[1]d.0 for Kafka %[1]d.0, or %[2]s for level %[1]d", n, name)
	}
	return nil
}
