package rollback

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/text/table"
	mv "github.com/kcoord/kcoord/metadataversion"
)

// Effect is something that happens to groups or transactional ids. The values appear in the JSON output.
type Effect string

// The effects that a rollback can have on groups and transactional ids.
const (
	groupsNotLoaded    Effect = "groups_not_loaded"
	idsNotLoaded       Effect = "transactional_ids_not_loaded"
	consumerGroupsStop Effect = "consumer_groups_stop"
	streamsGroupsStop  Effect = "streams_groups_stop"
	shareGroupsStop    Effect = "share_groups_stop"
	idsTooNew          Effect = "transaction_version_too_new"
	groupsLoseData     Effect = "groups_lose_data"
	idsLoseData        Effect = "transactional_ids_lose_data"
)

// effects lists the effects in the order of a report, with the worst first.
var effects = []Effect{groupsNotLoaded, idsNotLoaded, consumerGroupsStop, streamsGroupsStop, shareGroupsStop, idsTooNew, groupsLoseData, idsLoseData}

// Affected lists the groups or transactional ids that a downgrade affects in the same way.
type Affected struct {
	Effect  Effect `yaml:"effect"`
	Reason  Text   `yaml:"reason"` // describes the effect in a clause, without listing Names
	Names   []Text `yaml:"names"`  // sorted; may be empty
	AtLeast bool   `yaml:"at_least"`
}

// Describe returns the reason, and the first maxNames of the affected groups or transactional ids.
func (a Affected) Describe(maxNames int) string {
	if len(a.Names) == 0 {
		return string(a.Reason)
	}
	return string(a.Reason) + ": " + ListNames(a.Names, len(a.Names), maxNames)
}

// ListNames formats at most maxNames groups or transactional ids. The argument count is their total number.
func ListNames(names []Text, count, maxNames int) string {
	return table.List(names, count, maxNames, PrintName)
}

// PrintName escapes and shortens a name that a client has chosen.
func PrintName(name Text) string {
	if name == "" {
		return `""`
	}
	return table.Fit(table.Plain(string(name)), 249)
}

// nameSet collects the groups or transactional ids on which a rollback has the same effect.
type nameSet struct {
	names   map[string]bool
	hasMore bool
}

// affect records that an effect applies to some groups or transactional ids. It records the effect even if names is empty.
func (s *Survey) affect(e Effect, names ...string) {
	set := s.affected[e]
	if set == nil {
		set = &nameSet{names: map[string]bool{}}
		s.affected[e] = set
	}
	for _, name := range names {
		if len(set.names) < maxEntities {
			set.names[name] = true
		} else if !set.names[name] {
			set.hasMore = true
		}
	}
}

// noteEffects records how the loss of data in rec affects its group or transactional id. The record must be the latest of its
// key.
func (s *Survey) noteEffects(rec *record) {
	var names []string
	if rec.hasEntity {
		names = []string{rec.entity}
	}
	if rec.lost&mv.ClientTransactionVersion != 0 {
		s.hasVersion1 = s.hasVersion1 || clientVersion(rec.log, rec.value) == 1
		s.affect(idsTooNew, names...)
		return
	}
	switch typ := groupmeta.Type(prefixOf(rec.key)).ValueName(); {
	case rec.log == mv.GroupLog && strings.HasPrefix(typ, "ConsumerGroup") && rec.lost&mv.WholeRecord != 0:
		s.affect(consumerGroupsStop, names...)
	case rec.log == mv.GroupLog && strings.HasPrefix(typ, "StreamsGroup") && rec.lost&mv.WholeRecord != 0:
		s.affect(streamsGroupsStop, names...)
	case rec.log == mv.GroupLog && strings.HasPrefix(typ, "ShareGroup") && rec.lost&mv.WholeRecord != 0:
		s.affect(shareGroupsStop, names...)
	case stopsLoad(rec.outcome): // addFailure records this effect, for all lost groups or ids of the partition
	case rec.log == mv.GroupLog:
		s.affect(groupsLoseData, names...)
	default:
		s.affect(idsLoseData, names...)
	}
}

func (s *Survey) listAffected() (all []Affected) {
	for _, e := range effects {
		if set := s.affected[e]; set != nil {
			reason := s.describe(e, len(set.names))
			if set.hasMore {
				reason = "at least " + reason
			}
			all = append(all, Affected{e, Text(reason), texts(slices.Sorted(maps.Keys(set.names))), set.hasMore})
		}
	}
	return all
}

// describe returns the clause that describes an effect on n groups or transactional ids.
func (s *Survey) describe(e Effect, n int) string {
	log, noun, release := mv.GroupLog, "group", s.target.Release
	if e == idsNotLoaded || e == idsTooNew || e == idsLoseData {
		log, noun = mv.TransactionsLog, "transactional id"
	}
	count := func(noun string) string { return table.Count(int64(n), noun) }
	switch e {
	case groupsNotLoaded, idsNotLoaded:
		partitions := slices.DeleteFunc(slices.Clone(s.FailedPartitions), func(f FailedPartition) bool { return f.log != log })
		return fmt.Sprintf("%s would be lost, because Kafka %s cannot load %s of %s", count(noun), release, table.Count(int64(len(partitions)), "partition"), log)
	case consumerGroupsStop:
		return count(noun) + " could no longer use group.protocol=consumer"
	case streamsGroupsStop:
		return count(noun) + " could no longer use group.protocol=streams"
	case shareGroupsStop:
		return count("share group") + " would stop"
	case idsTooNew:
		verb, version := "have", "2"
		if n == 1 {
			verb = "has"
		}
		if s.hasVersion1 {
			version = "1 or 2"
		}
		if s.judge.writesVersion0 {
			return fmt.Sprintf("%s %s used transaction version %s, and could not start a producer", count(noun), verb, version)
		}
		return fmt.Sprintf("%s %s used transaction version %s, which Kafka %s does not know", count(noun), verb, version, release)
	}
	if n == 0 {
		return fmt.Sprintf("%s has records that Kafka %s cannot read", log, release)
	}
	return fmt.Sprintf("%s would lose records or fields that Kafka %s cannot read", count(noun), release)
}
