package metadataversion

import (
	"fmt"

	"github.com/kcoord/kcoord/internal/text/table"
)

// Crossed lists the versions that a downgrade crosses and that are not backward compatible (KIP-915). A downgrade across any such
// version needs force, whichever records are stored.
type Crossed []Version

// IncompatibleBetween returns the versions that forbid a downgrade, the oldest first. It returns nil for an upgrade.
func IncompatibleBetween(from, to Version) (crossed Crossed) {
	for v := range All() {
		if to < v && v <= from && !v.IsBackwardCompatible() {
			crossed = append(crossed, v)
		}
	}
	return crossed
}

// String returns, for example, "4.2-IV0, 4.2-IV1, which are not backward compatible (KIP-915)".
func (c Crossed) String() string {
	verb := "are"
	if len(c) == 1 {
		verb = "is"
	}
	return fmt.Sprintf("%s, which %s not backward compatible (KIP-915)", table.List(c, len(c), len(c), Version.String), verb)
}

// Refusal says why the downgrade needs force, or returns "" if it needs none. It names the incompatible versions, and ends
// by saying whether stored data would be lost. [Plan.Reasons] has the losses.
func (p *Plan) Refusal() string {
	switch {
	case len(p.Between) > 0 && p.Lossy():
		return fmt.Sprintf("the downgrade to %s crosses %s, and would lose data", p.To, Crossed(p.Between))
	case len(p.Between) > 0:
		return fmt.Sprintf("the downgrade to %s crosses %s, although nothing that is stored would be lost", p.To, Crossed(p.Between))
	case p.Lossy():
		return fmt.Sprintf("the downgrade to %s would lose data", p.To)
	}
	return ""
}
