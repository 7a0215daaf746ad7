package rollback

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	mv "github.com/kcoord/kcoord/metadataversion"
)

// Verdict is the conclusion of a report. The values appear in the JSON output.
type Verdict string

// A report gets the first of these verdicts that applies.
const (
	Impossible Verdict = "impossible" // the older release can never start in this cluster
	Lossy      Verdict = "lossy"
	Unknown    Verdict = "unknown" // no loss was found, but something was not checked
	Safe       Verdict = "safe"    // the rollback is safe once the operator has done the report's steps, if any
)

// NoteFeatures reads the cluster's finalized feature levels from a broker's ApiVersions response. If no such response is
// available, the caller must call NoteUnchecked instead.
func (s *Survey) NoteFeatures(versions *kmsg.ApiVersionsResponse) {
	for _, finalized := range versions.FinalizedFeatures {
		level := finalized.MaxVersionLevel
		switch f, isKnown := mv.FeatureByName(finalized.Name); {
		case finalized.Name == mv.FeatureName && level > mv.Latest.Level():
			s.from, s.isNewer = mv.Latest, true
			s.NoteUnchecked(fmt.Sprintf("the cluster's metadata.version has level %d, which this kcoord does not know", level), "Use a newer kcoord.")
		case finalized.Name == mv.FeatureName:
			if v, ok := mv.FromLevel(level); ok {
				s.from, s.From = v, v.String()
			}
		case isKnown:
			s.levels[f] = level
		case level > 0:
			s.NoteUnchecked(fmt.Sprintf("the cluster uses the feature %s, which this kcoord does not know", PrintName(Text(finalized.Name))), "Use a newer kcoord.")
		}
	}
	if s.from == 0 {
		s.NoteUnchecked("the broker does not show a metadata.version", fmt.Sprintf("With ZooKeeper, inter.broker.protocol.version must be at most %s.", s.judge.last))
	}
}

// NoteUnchecked records something that the survey could not check. The reason is a clause, and the advice is a sentence. After a
// call, the verdict is never Safe.
func (s *Survey) NoteUnchecked(reason, advice string) {
	s.Unchecked = append(s.Unchecked, Unchecked{Text(reason), Text(advice)})
}

// whyImpossible explains why the rollback is impossible: it needs a lower feature level, and Kafka refuses that even with
// --unsafe. It returns "" if there is no such feature.
func (s *Survey) whyImpossible() string {
	switch to := s.target.Version; {
	case s.from > to && mv.MetadataChanged(to, s.from):
		from := s.from.String()
		if s.isNewer {
			from = "a version after " + from
		}
		return fmt.Sprintf("Kafka refuses to lower metadata.version from %s to %s, because the controller's records have changed", from, to)
	case s.levels[mv.KRaftVersion] > s.highest(mv.KRaftVersion):
		return fmt.Sprintf("Kafka refuses to lower %s from %d to %d", mv.KRaftVersion, s.levels[mv.KRaftVersion], s.highest(mv.KRaftVersion))
	}
	return ""
}

// highest returns the highest level of a feature at which the older release can still start.
func (s *Survey) highest(f mv.Feature) int16 {
	if f == mv.EligibleLeaderReplicasVersion && s.target.Version >= mv.V4_0_IV1 {
		return 1 // Kafka 4.0 supports level 1, although its default is 0
	}
	return f.Default(s.judge.last)
}

// conclude sets the verdict, its sentence and the steps.
func (s *Survey) conclude() {
	rollback := fmt.Sprint("rollback to Kafka ", s.target.Release)
	if why := s.whyImpossible(); why != "" {
		s.Verdict, s.Summary = Impossible, Text(fmt.Sprintf("A %s is impossible: %s.", rollback, why))
		return
	}
	switch s.Steps = s.steps(); {
	case s.IsLossy():
		s.Verdict, s.Summary = Lossy, Text("A "+rollback+" would lose data or stop clients.")
	case len(s.Unchecked) > 0:
		s.Verdict, s.Summary = Unknown, Text(fmt.Sprintf("Cannot tell whether a %s would work: %s.", rollback, s.Unchecked[0].Reason))
	case len(s.Steps) > 0:
		s.Verdict, s.Summary = Safe, Text("A "+rollback+" is safe after the steps below.")
	default:
		s.Verdict, s.Summary = Safe, Text("A "+rollback+" is safe.")
	}
}
