package featureguard

import (
	"fmt"
	"strings"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/internal/text/shell"
	mv "github.com/kcoord/kcoord/metadataversion"
)

func (g *Guard) logAccepted(r features.Request) {
	e := audit.Line(g.log, "versions").EmbedObject(cause(r)).Str("features", describe(r)).Bool("unsafe", r.IsUnsafe)
	if undo := cause(r).Undo(); undo != "" {
		e = e.Str("undo", undo)
	}
	e.Msg("the cluster has accepted a change of its features")
}

// cause describes an accepted request in the audit log.
type cause features.Request

func (c cause) MarshalZerologObject(e *zerolog.Event) {
	e.EmbedObject(audit.Caller{Address: c.Address, ClientID: c.ClientID, Principal: c.Principal})
}

// Undo implements features.Cause. It returns commands that restore the cluster's feature levels from before the request. kcoord's
// own levels at that time may have been different.
func (c cause) Undo() string {
	flags := map[string][]string{}
	note := ""
	for _, u := range c.Updates {
		before, isKnown := c.Before[u.Name]
		verb := "downgrade"
		switch {
		case !isKnown:
			return ""
		case before == u.Level:
			continue
		case before > u.Level:
			verb = "upgrade"
		case u.Name == mv.KRaftVersion.String(), u.Name == mv.FeatureName && mv.MetadataChanged(versionOf(before), versionOf(u.Level)):
			return fmt.Sprintf("not possible: Kafka refuses to lower %s from %d to %d", u.Name, u.Level, before)
		case u.Name == mv.FeatureName && u.Level > mv.Latest.Level(): // kcoord does not know this level, so it cannot tell whether Kafka would lower it
			return ""
		case u.Name == mv.FeatureName && mv.IncompatibleBetween(versionOf(u.Level), versionOf(before)) != nil:
			note = " # not backward compatible: read kcoord's refusal, and then add --unsafe"
		}
		flags[verb] = append(flags[verb], "--feature", fmt.Sprintf("%s=%d", u.Name, before))
	}
	var commands []string
	for _, verb := range []string{"upgrade", "downgrade"} {
		if flags[verb] != nil {
			commands = append(commands, shell.Command("kafka-features --bootstrap-server KCOORD %s %s", verb, flags[verb]))
		}
	}
	undo := strings.Join(commands, " && ") + note
	if c.IsUnsafe && undo != "" {
		return "lost records stay lost; to set the levels back, run: " + undo
	}
	return undo
}
