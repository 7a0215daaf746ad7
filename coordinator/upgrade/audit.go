package upgrade

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/metadataversion"
)

func (v *Versions) audit() zerolog.Logger { return v.o.Log.With().Str("audit", "downgrade").Logger() }

// logChange logs that the finalized version has changed, who asked for the change, and how to undo it.
func (v *Versions) logChange(c Change, from, to Finalized, r *Rewrite) {
	var undo string
	switch cause, followsCluster := c.By.(features.Cause); {
	case followsCluster:
		undo = cause.Undo()
	case r != nil && r.Checkpoint != "" && !r.isLossless:
		undo = shell.Command("kcoord upgrade --to %s --yes", from.Version) + " # to get the lost data back, stop kcoord and the brokers that are tied to it, then run: " +
			shell.Command("kcoord downgrade restore %s", r.Checkpoint)
	case from.Version == to.Version:
		undo = undoFeatures(from, to)
	case from.Version > to.Version:
		raised := metadataversion.Defaults(from.Version)
		for f, level := range to.Levels {
			raised[f] = max(raised[f], level)
		}
		undo = shell.Command("kcoord upgrade --to %s --yes", from.Version) + noteLevels(from.Levels, raised)
	case metadataversion.IncompatibleBetween(to.Version, from.Version) != nil:
		undo = shell.Command("kcoord downgrade --to %s", from.Version) + " # not backward compatible: read its plan, and then add --force" +
			noteLevels(from.Levels, to.Levels.Lowered(from.Version))
	default:
		undo = shell.Command("kcoord downgrade --to %s --yes", from.Version) + noteLevels(from.Levels, to.Levels.Lowered(from.Version))
	}
	// Use the method Log, which writes at every log level, so that the audit entry is never filtered out.
	e := v.o.Log.Log().Str(zerolog.LevelFieldName, zerolog.LevelInfoValue).Str("audit", "versions").
		Stringer("from", from.Version).Stringer("version", to.Version).Int64("epoch", to.Epoch)
	if c.By != nil {
		e = e.EmbedObject(c.By)
	}
	if undo != "" {
		e = e.Str("undo", undo)
	}
	e.Msg("the finalized version has changed")
}

// ownFeatures are the features that affect kcoord's behavior. The logged undo commands leave out all other features, because
// Kafka's tool kafka-features would change those in the cluster and not in kcoord.
var ownFeatures = []metadataversion.Feature{metadataversion.TransactionVersion, metadataversion.GroupVersion}

// noteLevels returns a shell comment for the command that undoes a change. The comment lists the feature levels that this command
// does not restore. It is "" if there are none.
func noteLevels(before, afterUndo metadataversion.Levels) (note string) {
	for _, f := range ownFeatures {
		if before[f] != afterUndo[f] {
			note += fmt.Sprintf(" # %s is then %d instead of %d", f, afterUndo[f], before[f])
		}
	}
	return note
}

// undoFeatures returns the commands that set the features back to their earlier levels. They use kafka-features, because only
// that tool can change a feature without changing the version.
func undoFeatures(from, to Finalized) string {
	var commands []string
	var warning string
	for _, f := range ownFeatures {
		verb := "upgrade"
		if from.Levels[f] < to.Levels[f] {
			verb, warning = "downgrade", " # this also changes the cluster"
		}
		if from.Levels[f] != to.Levels[f] {
			commands = append(commands, shell.Command("kafka-features --bootstrap-server KCOORD %s --feature %s=%s", verb, f, from.Levels[f]))
		}
	}
	return strings.Join(commands, " && ") + warning
}

// logBegin logs a downgrade before it starts, with each reason why it had to be forced.
func (v *Versions) logBegin(r *Result) {
	log := v.audit()
	log.Warn().Stringer("from", r.From).Stringer("to", r.To).Strs("features", changedFeatures(r)).Int64("records", r.Plan.Records).
		Int64("rewrite", r.Plan.Rewritten).Int64("delete", r.Plan.Deleted).Bool("forced", r.Plan.Refusal() != "").
		Str("checkpoint", r.Checkpoint).Int64("bytes", r.CheckpointBytes).Msg("the downgrade starts")
	if len(r.Plan.Between) > 0 {
		log.Warn().Msgf("the downgrade is forced: it crosses %s", metadataversion.Crossed(r.Plan.Between))
	}
	for _, reason := range r.Plan.Reasons() {
		log.Warn().Msgf("the downgrade is forced: %v", reason)
	}
}

func changedFeatures(r *Result) []string {
	var all []string
	for _, f := range metadataversion.Features() {
		if from, to := r.From.Levels[f], r.To.Levels[f]; from != to {
			all = append(all, fmt.Sprintf("%s %d to %d", f, from, to))
		}
	}
	return all
}

// logEnd logs the end of a downgrade, and what it lost.
func (v *Versions) logEnd(r *Rewrite) {
	log := v.audit()
	for _, what := range slices.Sorted(maps.Keys(r.Lost)) {
		log.Warn().Str("what", what).Int64("records", r.Lost[what]).Str("report", r.Report).Msg("lost in the downgrade")
	}
	log.Info().Str("from", r.From).Str("to", r.To).Int64("rewritten", r.Rewritten).Int64("deleted", r.Deleted).
		Msg("the downgrade is complete: the target can read every record")
}
