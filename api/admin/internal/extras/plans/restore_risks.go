package plans

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// risk is a reason why a plan may do harm. The operator may know better, and force the plan.
type risk struct{ cause, advice string }

func (r risk) String() string { return r.cause + ": " + r.advice }

// refuseRisks returns an error if the plan has risks. The error lists them all, because --force overrides them all. A forced plan
// gets warnings instead.
func (p *restorePlanner) refuseRisks() error {
	var refusals []string
	for _, r := range p.risks {
		if p.isForced {
			p.warn("%s", r.cause)
		} else {
			refusals = append(refusals, r.String())
		}
	}
	if refusals == nil {
		return nil
	}
	return status.Error(codes.FailedPrecondition, strings.Join(refusals, "; ")+"; to go on anyway, add --force")
}

// byRecordTime is the advice for an operator who asks for a time that the history does not cover.
const byRecordTime = "go by the time of the records with `kcoord offsets reset --to-datetime`"

// holeAt returns a risk if the history does not cover a time.
func (p *restorePlanner) holeAt(at time.Time) (_ risk, isInHole bool) {
	const advice = "choose another time, or " + byRecordTime
	lost := restore.LostTime(inspect.SelectPartitions(p.Events, p.wanted), at)
	var cause string
	switch {
	case lost.Kind == 0 && !p.IsWatching && restore.WasUnwatched(p.Events, at):
		return risk{fmt.Sprintf("the broker owned group %q at that time, and kcoord has not watched it", p.group), advice}, true
	case lost.Kind == 0:
		return risk{}, false
	case lost.Kind == history.Restored:
		cause = "kcoord was restored, and"
	case lost.Origin() == history.WasOff:
		cause = "the history was off, so kcoord"
	case lost.Origin() == history.ClockWentBack:
		cause = "a clock has gone back, so kcoord"
	case lost.Kind == history.Gap:
		cause = "the broker has compacted commits before kcoord read them, so kcoord"
	case lost.IsCommit:
		cause = "the offsets went back between two polls, so kcoord"
	default:
		cause = "the offsets were changed or lost at an unknown moment, so kcoord"
	}
	cause += fmt.Sprintf(" does not know the offsets of group %q between %s and %s", p.group, inspect.FormatEventTime(lost.Since), inspect.FormatEventTime(lost.At))
	return risk{cause, advice}, true
}

// checkIdentities adds a risk for the topics that may have been deleted and recreated. If a topic was certainly recreated,
// checkIdentities clears the leader epoch and metadata in its targets, because they describe the records of the old topic. The
// offsets stay.
func (p *restorePlanner) checkIdentities(targets map[entity.TopicPartition]restore.Target) {
	identities := restore.Identities(p.Events, targets, offsetsByPartition(p.Committed), func(topic string) [16]byte { return p.topics[topic].ID })
	byTopic := map[string]restore.Identity{}
	for tp, t := range targets {
		deletesNothing := t.Offset < 0 && p.current[tp] == nil
		if _, exists := p.topics[tp.Topic]; !exists || deletesNothing {
			continue
		}
		identity := identities[tp]
		if t.IsStart || (t.Offset < 0 && identity == restore.UnknownTopic) { // such a target has no old offset that could be wrong
			identity = restore.SameTopic
		}
		if identity == restore.OtherTopic {
			t.Position = history.Position{Offset: t.Offset, LeaderEpoch: -1}
			targets[tp] = t
		}
		if known, has := byTopic[tp.Topic]; !has || known == restore.SameTopic || identity == restore.OtherTopic {
			byTopic[tp.Topic] = identity
		}
	}
	names := map[restore.Identity][]string{}
	for _, name := range slices.Sorted(maps.Keys(byTopic)) {
		names[byTopic[name]] = append(names[byTopic[name]], name)
	}
	advice := "choose new offsets with `kcoord offsets reset`"
	if same := names[restore.SameTopic]; same != nil {
		advice = "to restore only the other topics, add"
		for _, topic := range same {
			advice += shell.Command(" --topic %s", topic)
		}
	}
	add := func(topics []string, format string) {
		if topics != nil {
			p.risks = append(p.risks, risk{fmt.Sprintf(format, p.group, "topic "+strings.Join(topics, " and topic ")), advice + p.adviceOnRemoval(topics)})
		}
	}
	add(names[restore.OtherTopic], "the old offsets of group %q do not fit %s, which was deleted and created again")
	add(names[restore.UnknownTopic], "the old offsets of group %q have no topic id, so kcoord cannot tell whether %s was deleted and created again")
}
