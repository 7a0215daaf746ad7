package coordinator

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/owners"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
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
			loadErr := askRefused(s, func(id string) group.Request { return ownership.Inspect{Name: entity.Name{Kind: entity.Group, ID: id}} })
			isLoaded.Store(loadErr == nil)
			err = cmp.Or(err, loadErr)
		}
		err = cmp.Or(err, shards.Look(s, func(m *group.Machine) { m.MemberChecks(&report) }))
	}
	n.followGuarded(report)
	slices.SortFunc(report.Groups, func(a, b membercheck.Group) int { return cmp.Compare(a.ID, b.ID) })
	return report, err
}

// askRefused sends a request to two kinds of groups in a shard: those with a stored record of refused commits, and those that the
// broker owns while kcoord still checks their commits (guarded groups).
func askRefused(s shards.Group, request func(id string) group.Request) error {
	var ids []string
	err := owners.Keys(s.PrivateKeys).Parse(ownership.RecordPrefix, func(id, label string) {
		if label == membercheck.Label || label == ownership.Guard {
			ids = append(ids, id)
		}
	})
	if err == nil {
		_, err = shards.AskEach(s, ids, request)
	}
	return err
}

// runMemberChecks logs warnings, and lets refusals expire.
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
	cure := (&membercheck.Refusals{Cause: w.Cause}).Advice(w.Group)
	switch w.Cause {
	case membercheck.NoMember:
		e.Msg(commit + "was denied (transaction.offset.commit.legacy). " + cure)
	case membercheck.NotRestarted:
		e.Msg(commit + "was denied although its group is exempt, because it could skip records. " + cure)
	default:
		e.Msg(commit + "was accepted with this warning (transaction.offset.commit.legacy): it may come from an instance that has lost its partitions")
	}
}

// beginRefusal runs after a group has refused a transactional commit. It sends the group the time from which the producer may
// have read records without committing its output. If beginRefusal fails, the caller must not report the refusal, so that the
// client sends its offsets again.
func (n *Node) beginRefusal(r TxnCommit, since, lastCommit time.Time) error {
	if since.IsZero() && r.ProducerID >= 0 {
		// Fall back to the time at which the producer started. If the history has no event for the start, the time stays unknown.
		// An unknown time can at worst cause more records to be processed twice.
		starts, _ := n.TxnHistory(n.ctx, r.TransactionalID, history.Query{Kinds: []history.Kind{history.ProducerStarted}, Last: 1})
		if len(starts) > 0 && starts[0].Txn != nil {
			since = starts[0].At.Add(-starts[0].Txn.SinceFirst)
		}
	}
	_, err := wait.Reply(n.ctx, func(reply func(group.Response, error)) {
		n.Group(membercheck.Begin{Group: r.Group, TransactionalID: r.TransactionalID, At: since, LastCommit: lastCommit}, reply)
	})
	return err
}

// OffsetsBeforeRefusals reads from the history which offsets a group had before its first refused commits. Pass the result to
// membercheck.Record.WayBack.
//
// The result is nil unless refused.IsPreceded is true. That field means that another commit, such as an auto-commit, may have
// stored a transaction's offsets before kcoord refused the transaction.
func (n *Node) OffsetsBeforeRefusals(ctx context.Context, id string, refused *membercheck.Record) (map[entity.TopicPartition]int64, error) {
	if !refused.IsPreceded {
		return nil, nil
	}
	events, err := n.GroupHistory(ctx, id, history.Query{})
	if err != nil {
		return nil, err
	}
	began, offsets := refused.FirstRefusals()
	return restore.BeforeRefusals(events, began, offsets, n.topics.StoredID), nil
}

// listedTopic implements membercheck.TopicIDs with the catalog. While there is no catalog, every topic counts as existing.
func (n *Node) listedTopic(name string) (id [16]byte, exists bool) {
	catalog := n.o.Catalog()
	t, isListed := catalog.ByName(name)
	return t.ID, isListed || catalog == nil
}
