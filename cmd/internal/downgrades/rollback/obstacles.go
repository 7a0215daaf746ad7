package rollback

import (
	"context"
	"fmt"
	"slices"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/features"
	mv "github.com/kcoord/kcoord/metadataversion"
)

// groupFeatures lists the features that each enable one kind of group, with the effect of lowering the feature to level 0. Other
// levels do not affect groups.
var groupFeatures = map[mv.Feature]Effect{mv.GroupVersion: consumerGroupsStop, mv.StreamsVersion: streamsGroupsStop, mv.ShareVersion: shareGroupsStop}

// When kcoord takes over a group or transactional id, its old records stay at the broker. Clients that use kcoord do not
// overwrite those records. So these texts tell the operator to give the group or id back to the broker.
const (
	giveBackGroups = "If kcoord's mirror is off, also run kcoord groups give-back for each listed group that kcoord owns"
	giveBackIDs    = "Before you restart the producer of an id that kcoord has taken, run kcoord groups give-back for its groups, and then kcoord txns give-back for the id"
)

// RetireIDs is the advice for transactional ids that no producer will use for another commit.
const RetireIDs = "If an id will not be used again, such as an old one of Kafka Streams, run kcoord txns retire PATTERN"

// remedies has the advice for each effect. The texts are short forms of those in clientSteps.
var remedies = map[Effect]string{
	consumerGroupsStop: "Restart their consumers with group.protocol=classic, and start one classic consumer in each empty group. " + giveBackGroups + ".",
	streamsGroupsStop:  "Stop their applications, and start them with group.protocol=classic when the groups are empty.",
	shareGroupsStop:    "Stop their consumers, and delete the groups.",
	idsTooNew:          "Go to transaction.version=1 first, restart their producers, and commit one transaction with each id. " + giveBackIDs + ". " + RetireIDs + ".",
}

// Obstacles checks a change of the cluster's features against the records of the brokers' coordinators. It returns the data that
// would be lost, and the clients that would stop working. The change is safe if Obstacles returns neither obstacles nor an error.
//
// The brokers keep running the same Kafka release after the change. But if the new metadata.version belongs to an older release,
// the records must also suit that older release. Obstacles sends no request if the change cannot affect the records.
func Obstacles(ctx context.Context, brokers *cluster.Client, from, to mv.Target) ([]features.Obstacle, error) {
	turnsOff := func(f mv.Feature) bool { return from.Levels[f] > 0 && to.Levels[f] == 0 }
	// A version that kcoord does not know is newer than all others.
	isOlder := to.Version.Known() && (!from.Version.Known() || to.Version < from.Version && to.Version.Release() != from.Version.Release())

	target := mv.TargetOf(mv.Latest) // start with all features on, so that a feature that was already off causes no obstacle
	if isOlder {
		target.Version, target.Release = to.Version, mv.ReleaseOf(to.Version)
		if to.Release != (mv.Release{}) {
			target.Release = to.Release
		}
	}
	var caused []Effect
	reads := map[mv.Log]bool{mv.GroupLog: isOlder, mv.TransactionsLog: isOlder}
	for f, effect := range groupFeatures {
		if turnsOff(f) {
			target.Levels[f], reads[mv.GroupLog], caused = 0, true, append(caused, effect)
		}
	}
	s := NewSurvey(target)
	if turnsOff(mv.TransactionVersion) {
		// Also report the transactional ids whose record is too new to decode, because they may have used any transaction
		// version.
		s.judge.writesVersion0, reads[mv.TransactionsLog], caused = true, true, append(caused, idsTooNew, idsLoseData)
	}
	// A follower replica differs from its leader only by superseded records that the leader has already compacted away. Such
	// records can keep a broker from loading the partition, but only in a release without KIP-915. So skip the followers for all
	// other releases.
	s.skipsFollowers = target.Release.Tolerates()

	for _, log := range Logs {
		if !reads[log] {
			continue
		}
		unchecked, err := s.ReadTopic(ctx, brokers, log, func(float64) {})
		if err != nil {
			return nil, err
		}
		if len(unchecked) > 0 {
			return nil, fmt.Errorf("cannot read all followers of %s-%d", log, unchecked[0])
		}
	}
	var obstacles []features.Obstacle
	for _, a := range s.listAffected() {
		if !isOlder && !slices.Contains(caused, a.Effect) {
			continue
		}
		o := features.Obstacle{IsAtBrokers: true, Reason: string(a.Reason), HasMore: a.AtLeast, Remedy: remedies[a.Effect]}
		for _, name := range a.Names {
			o.Names = append(o.Names, string(name))
		}
		obstacles = append(obstacles, o)
	}
	return obstacles, nil
}
