package coordinator

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/owners"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/membercheck"
	"github.com/kcoord/kcoord/internal/ownership"
	"github.com/kcoord/kcoord/internal/wait"
)

// memberChecks is the node's part of package membercheck.
type memberChecks struct {
	warnings chan membercheck.Warning // for the process's log; see rebalances
	isLoaded []atomic.Bool            // by shard: its machine has seen the stored refusals

	// A doubt's line is the only trace of skipped records, so none is dropped. There is at most one for each refused partition.
	mu        sync.Mutex
	doubts    []membercheck.Doubt
	hasDoubts chan struct{}
}

func newMemberChecks(shardCount int) *memberChecks {
	return &memberChecks{warnings: make(chan membercheck.Warning, 1000), isLoaded: make([]atomic.Bool, shardCount), hasDoubts: make(chan struct{}, 1)}
}

func (c *memberChecks) addWarning(w membercheck.Warning) {
	select {
	case c.warnings <- w:
	default:
	}
}

func (c *memberChecks) addDoubt(d membercheck.Doubt) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.doubts = append(c.doubts, d)
	wait.Signal(c.hasDoubts)
}

func (c *memberChecks) logDoubts(log zerolog.Logger) {
	c.mu.Lock()
	doubts := c.doubts
	c.doubts = nil
	c.mu.Unlock()
	for _, d := range doubts {
		logDoubt(log, d)
	}
}

// MemberChecks returns the groups whose transactional commits name no current member, sorted by id. Of the time before the node
// opened, it knows only the refusals. After an error, the report has the shards that could be read.
func (n *Node) MemberChecks() (report membercheck.Report, err error) {
	report.Since = n.openedAt
	for i, s := range n.groups {
		if isLoaded := &n.memberChecks.isLoaded[i]; !isLoaded.Load() {
			loadErr := askRefused(s, func(id string) group.Request { return ownership.Inspect{Name: entity.Name{Kind: entity.Group, ID: id}} })
			isLoaded.Store(loadErr == nil)
			err = cmp.Or(err, loadErr)
		}
		err = cmp.Or(err, shards.Look(s, func(m *group.Machine) { m.MemberChecks(&report) }))
	}
	slices.SortFunc(report.Groups, func(a, b membercheck.Group) int { return cmp.Compare(a.ID, b.ID) })
	return report, err
}

// askRefused sends a request to each group of a shard that has refused offsets.
func askRefused(s shards.Group, request func(id string) group.Request) error {
	var ids []string
	err := owners.Keys(s.PrivateKeys).Parse(ownership.RecordPrefix, func(id, label string) {
		if label == membercheck.Label {
			ids = append(ids, id)
		}
	})
	if err == nil {
		_, err = shards.AskEach(s, ids, request)
	}
	return err
}

// runMemberChecks logs warnings and doubts, and lets refusals expire.
func (n *Node) runMemberChecks() {
	limited := n.o.Log.Sample(&zerolog.BurstSampler{Burst: 100, Period: 10 * time.Second}) // for all groups together
	expiry := time.NewTicker(time.Hour)
	defer expiry.Stop()
	for {
		select {
		case w := <-n.memberChecks.warnings:
			logWithoutMember(limited, w)
		case <-n.memberChecks.hasDoubts:
			n.memberChecks.logDoubts(n.o.Log)
		case <-expiry.C:
			for _, s := range n.groups {
				_ = askRefused(s, func(id string) group.Request { return membercheck.Expire{Group: id} }) // the next tick tries again
			}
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
	switch w.Refusals.Cause {
	case membercheck.NoMember:
		e.Msg(commit + "was denied (transaction.offset.commit.legacy). " + w.Refusals.Advice(w.Group))
	case membercheck.NotRestarted:
		e.Msg(commit + "was denied although its group is exempt, because it could skip records. " + w.Refusals.Advice(w.Group))
	default:
		e.Msg(commit + "was accepted with this warning (transaction.offset.commit.legacy): it may come from an instance that has lost its partitions")
	}
}

// logDoubt replaces the event while the history is off.
func logDoubt(log zerolog.Logger, d membercheck.Doubt) {
	var before []string
	for _, c := range d.Changes {
		before = append(before, fmt.Sprintf("%s-%d=%d", c.Topic, c.Partition, c.Before.Offset))
	}
	log.Warn().Str("group", d.Group).Strs("lastAccepted", before).
		Msg("a commit has passed refused offsets, and kcoord cannot tell whether their records were read again. " +
			"If the application was not restarted, stop it, and go back to the last accepted offsets with kcoord offsets reset")
}
