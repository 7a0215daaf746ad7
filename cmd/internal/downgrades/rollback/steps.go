package rollback

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/internal/text/shell"
	mv "github.com/kcoord/kcoord/metadataversion"
)

// firstTolerant is the oldest published Kafka release that implements KIP-915. The patch releases of 3.0 to 3.3 that would have
// included it were never published.
var firstTolerant, _ = mv.ParseTarget("3.4.1")

// steps returns what the operator must do next. Kafka lowers a feature even if that stops clients. So a step that lowers a
// feature appears only when no client needs the feature any more. Package test/setups/kafkatest carries out each step.
func (s *Survey) steps() []Text {
	switch fails := len(s.FailedPartitions) > 0; {
	case fails && !s.stopsTolerant && s.judge.last >= mv.LowestLevel:
		return []Text{Text(fmt.Sprintf("Choose Kafka %[1]s instead, which can load these partitions (KIP-915), and run this check with --to %[1]s.", firstTolerant.Release))}
	case fails, len(s.Damaged) > 0:
		return nil
	}
	if steps := s.clientSteps(); len(steps) > 0 {
		return texts(append(steps, "Run this check again."))
	}
	if len(s.Unchecked) > 0 { // clients that the survey has missed may need the features
		return nil
	}
	return texts(s.featureSteps())
}

// clientSteps returns the steps that move the clients to protocols that the older release has.
func (s *Survey) clientSteps() (steps []string) {
	if s.affected[consumerGroupsStop] != nil {
		steps = append(steps, "Restart the consumers that use group.protocol=consumer with group.protocol=classic. "+
			"If a group has no members, start one classic consumer in it for a moment. The offsets stay. "+giveBackGroups+".")
	}
	if s.affected[streamsGroupsStop] != nil {
		steps = append(steps, "Stop the applications that use group.protocol=streams. When their groups are empty, start them with group.protocol=classic. The offsets stay.")
	}
	if s.affected[shareGroupsStop] != nil {
		steps = append(steps, "Stop the consumers of the share groups, and delete these groups with kafka-share-groups.sh --delete. Their progress is lost.")
	}
	if s.from == 0 || s.highest(mv.TransactionVersion) > 0 {
		return steps
	}
	// An id's clientTransactionVersion is reset only when its producer runs a transaction with the older protocol. That is
	// possible only at transaction.version=1.
	level, hasIDs := s.levels[mv.TransactionVersion], s.affected[idsTooNew] != nil
	switch {
	case level > 1:
		steps = append(steps, s.runFeatures("downgrade --feature transaction.version=1."))
	case level == 0 && hasIDs: // advise a restart: after a failed write, a broker blocks the transactional id until it reloads the id's state
		steps = append(steps, s.runFeatures("upgrade --feature transaction.version=1, and restart the brokers one after the other."))
	}
	switch {
	case hasIDs:
		steps = append(steps, "Restart all transactional producers, and commit one transaction with each transactional id above. "+
			"The flag -o wide lists them all. "+giveBackIDs+". "+RetireIDs+", or wait for transactional.id.expiration.ms.")
	case level > 1:
		steps = append(steps, "Restart all transactional producers.")
	}
	return steps
}

// runFeatures returns an instruction for the operator to run kafka-features.sh. The argument rest has the remaining arguments and
// the rest of the sentence.
func (s *Survey) runFeatures(rest string) string {
	flags := []string{"--bootstrap-server", cmp.Or(s.Bootstrap, "BROKER")}
	if s.CommandConfig != "" {
		flags = append(flags, "--command-config", s.CommandConfig)
	}
	return "Run " + shell.Command("kafka-features.sh %s", flags) + " " + rest
}

// featureSteps returns the steps that lower the cluster's feature levels far enough for the older release to start.
func (s *Survey) featureSteps() []string {
	var flags strings.Builder
	for _, f := range mv.Features() {
		if s.levels[f] > s.highest(f) {
			fmt.Fprintf(&flags, " --feature %s=%d", f, s.highest(f))
		}
	}
	if to := s.target.Version; s.from > to {
		fmt.Fprintf(&flags, " --feature %s=%d", mv.FeatureName, to.Level())
	}
	if flags.Len() == 0 {
		return nil
	}
	lower := s.runFeatures("downgrade" + flags.String() + ".")
	if crossed := mv.IncompatibleBetween(s.from, s.target.Version); crossed != nil {
		lower += fmt.Sprintf(" Through kcoord, this is refused at first, because it crosses %s. If the refusal says that nothing would be lost, add --unsafe.", crossed)
	}
	return []string{
		lower,
		fmt.Sprintf("Wait until every broker and controller has a new .checkpoint file in __cluster_metadata-0. That takes up to "+
			"metadata.log.max.snapshot.interval.ms, by default one hour. Until then, Kafka %s replays the higher levels and does not start.", s.target.Release),
	}
}
