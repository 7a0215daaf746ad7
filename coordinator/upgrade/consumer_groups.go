package upgrade

import (
	"errors"
	"fmt"

	"github.com/kcoord/kcoord/metadataversion"
)

// ErrNoConsumerGroups means that the feature group.version is off.
var ErrNoConsumerGroups = errors.New("consumer groups are not served")

// CheckConsumerGroups returns nil if consumer groups may be stored. Otherwise its error wraps ErrNoConsumerGroups.
func (v *Versions) CheckConsumerGroups() error {
	const feature = metadataversion.GroupVersion
	if f := v.Finalized(); f.Levels[feature] == 0 {
		return fmt.Errorf("%w: %s is 0: turn it on with kcoord upgrade --to %s", ErrNoConsumerGroups, feature, max(f.Version, feature.Since(1)))
	}
	return nil
}

// withoutUnreadable returns the target version to, with consumer groups turned off (group.version 0) if its metadata.version is
// too old for their records. Kafka allows consumer groups at any metadata.version. But a downgrade to such an old version deletes
// their records, so kcoord must stop serving these groups.
func withoutUnreadable(to metadataversion.Target) metadataversion.Target {
	if to.Version < metadataversion.GroupVersion.Since(1) {
		to.Levels[metadataversion.GroupVersion] = 0
	}
	return to
}
