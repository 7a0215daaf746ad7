package coordinator

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/owners"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// memberChecks is the node's state for checking that transactional commits come from current group members: see package
// membercheck.
type memberChecks struct {
	warnings chan membercheck.Warning // queued for the process's log, so that shards never wait for it; see type rebalances
	isLoaded []atomic.Bool            // by shard: true once the groups with stored refusals were loaded
}

func newMemberChecks(shardCount int) *memberChecks {
	return &memberChecks{warnings: make(chan membercheck.Warning, 1000), isLoaded: make([]atomic.Bool, shardCount)}
}

func (c *memberChecks) addWarning(w membercheck.Warning) {
	select {
	case c.warnings <- w:
	default:
	}
}

// MemberChecks returns the groups whose transactional commits name no current member, sorted by id. For the time before the node
// opened, the report covers only refused commits. After an error, the report covers the shards that could be read.
func (n *Node) MemberChecks() (report membercheck.Report, err error) {
	report.Since = n.openedAt
	for i, s := range n.groups {
		if isLoaded := &n.memberChecks.isLoaded[i]; !isLoaded.Load() {
			loadErr := loadRefused(s)
			isLoaded.Store(loadErr == nil)
			err = cmp.Or(err, loadErr)
		}
		err = cmp.Or(err, shards.Look(s, func(m *group.Machine) { m.MemberChecks(&report) }))
	}
	slices.SortFunc(report.Groups, func(a, b membercheck.Group) int { return cmp.Compare(a.ID, b.ID) })
	return report, err
}

// loadRefused loads two kinds of groups in a shard: those with a stored record of refused commits, and those that the
// broker owns while kcoord still checks their commits (guarded groups).
func loadRefused(s shards.Group) error {
	var ids []string
	err := owners.Keys(s.PrivateKeys).Parse(ownership.RecordPrefix, func(id, label string) {
		if label == membercheck.Label || label == ownership.Guard {
			ids = append(ids, id)
		}
	})
	if err == nil {
		_, err = shards.AskEach(s, ids, func(id string) group.Request { return ownership.Inspect{Name: entity.Name{Kind: entity.Group, ID: id}} })
	}
	return err
}

// runMemberChecks logs warnings, and ends the check of the groups that the broker no longer has.
func (n *Node) runMemberChecks() {
	limited := n.o.Log.Sample(&zerolog.BurstSampler{Burst: 100, Period: 10 * time.Second}) // for all groups together
	expiry := time.NewTicker(time.Hour)
	defer expiry.Stop()
	for {
		select {
		case w := <-n.memberChecks.warnings:
			logWithoutMember(limited, w)
		case <-expiry.C:
			n.expireGuards()
		case <-n.ctx.Done():
			return
		}
	}
}

func logWithoutMember(log zerolog.Logger, w membercheck.Warning) {
	e := log.Warn().Str("group", w.Group).Str("transactionalId", w.By.TransactionalID).Str("clientId", w.By.ID).Str("client", w.By.Host).Int16("version", w.Version)
	if w.Unlogged > 0 {
		e = e.Int("unlogged", w.Unlogged)
	}
	const commit = "a transactional offset commit without a group member "
	switch w.Cause {
	case membercheck.NoMember:
		e.Msg(commit + "was denied (transaction.offset.commit.legacy): " + membercheck.Advice(w.Group))
	case membercheck.NotCured:
		e.Msg(commit + "was denied although its group is exempt, because it could skip records: " + membercheck.Advice(w.Group))
	default:
		e.Msg(commit + "was accepted with this warning (transaction.offset.commit.legacy): it may come from an instance that has lost its partitions")
	}
}

// listedTopic implements membercheck.TopicIDs with the catalog. While there is no catalog, every topic counts as existing.
func (n *Node) listedTopic(name string) (id [16]byte, exists bool) {
	catalog := n.o.Catalog()
	t, isListed := catalog.ByName(name)
	return t.ID, isListed || catalog == nil
}
