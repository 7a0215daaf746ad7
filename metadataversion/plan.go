package metadataversion

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/txnlog"
)

// Limits that keep a plan's memory small for stores of any size.
const (
	maxExamples = 5
	maxTop      = 10
	maxEntities = 1 << 14 // highest number of groups or ids whose names are stored for each loss
	maxNames    = 4 << 20 // total bytes of the names of groups or ids that are stored for each loss
	maxFatal    = 100
	maxGroupIDs = 256 << 10 // total bytes of Plan.ConsumerGroups
)

// Planner computes in one pass over the stored records what a downgrade would lose. It is not safe for concurrent use.
type Planner struct {
	plan    Plan
	rw      *Rewriter
	losses  map[lossKey]*Loss
	ignored map[lossKey]*Loss
	scratch []byte

	groupIDBytes int // the total size of the ids of all deleted consumer groups, listed or not
}

type lossKey struct {
	log  Log
	typ  int16
	what Fields
}

// NewPlanner starts a plan for a downgrade between two versions. The losses depend only on the records and on the target version.
// The current version (from) is needed only for the report.
func NewPlanner(from, to Target) *Planner {
	return &Planner{
		plan:    Plan{From: from, To: to},
		rw:      NewRewriter(to),
		losses:  map[lossKey]*Loss{},
		ignored: map[lossKey]*Loss{},
		scratch: make([]byte, 0, 1<<16),
	}
}

// Visit adds a record to the plan. It keeps no reference to the bytes. A nil value is a tombstone.
func (p *Planner) Visit(log Log, shard int32, key, value []byte) {
	p.plan.Records++
	r := p.rw.Rewrite(p.scratch, log, key, value)
	switch r.Action {
	case Replace:
		p.plan.Rewritten++
	case Delete:
		if value != nil { // tombstones hold no data, so deleting them loses nothing
			p.plan.Deleted++
		}
	}
	if r.Lost|r.Ignored == 0 {
		return
	}
	rec := lossyRecord{log: log, shard: shard, key: key, value: value, problem: r.Problem}
	rec.entity, rec.typ = entityOf(log, key)
	for what := range r.Lost.each {
		addLoss(p.losses, rec, what)
	}
	for what := range r.Ignored.each {
		addLoss(p.ignored, rec, what)
	}
	if r.Lost != 0 {
		p.fatal(rec, r)
	}
	if r.Lost&WholeRecord != 0 && log == GroupLog && groupmeta.Type(rec.typ) == groupmeta.TypeConsumerGroupMetadata {
		p.plan.DeletedConsumerGroups++
		if p.groupIDBytes += len(rec.entity) + 1; p.groupIDBytes <= maxGroupIDs {
			p.plan.ConsumerGroups = append(p.plan.ConsumerGroups, string(rec.entity))
		}
	}
}

// lossyRecord is a record with lost or ignored fields.
type lossyRecord struct {
	log        Log
	shard      int32
	typ        int16
	entity     []byte
	key, value []byte
	problem    error
}

func entityOf(log Log, key []byte) (entity []byte, typ int16) {
	if len(key) < 2 {
		return nil, -1
	}
	typ = int16(key[0])<<8 | int16(key[1])
	if log == TransactionsLog {
		if k, err := txnlog.DecodeKey(key); err == nil {
			return []byte(k.TransactionalID), typ
		}
		return nil, typ
	}
	entity, _, err := groupmeta.GroupOfKey(key)
	if err != nil {
		return nil, typ
	}
	return entity, typ
}

func addLoss(all map[lossKey]*Loss, rec lossyRecord, what Fields) {
	key := lossKey{rec.log, rec.typ, what}
	l := all[key]
	if l == nil {
		l = &Loss{Log: rec.log, Type: rec.typ, What: what, byEntity: map[string]int64{}}
		all[key] = l
	}
	l.Records++
	if rec.entity == nil { // the key does not name a group or id
	} else if _, ok := l.byEntity[string(rec.entity)]; ok {
		l.byEntity[string(rec.entity)]++
	} else if l.names += len(rec.entity); len(l.byEntity) < maxEntities && l.names <= maxNames {
		l.byEntity[string(rec.entity)] = 1
	} else {
		l.MoreEntities = true
	}
	if len(l.Examples) < maxExamples {
		l.Examples = append(l.Examples, rec.example())
	}
}

func (r lossyRecord) example() Example {
	_, key, _ := Describe(r.log, r.key, nil)
	e := Example{Entity: string(r.entity), Shard: r.shard, Key: string(bytes.Trim(key, `"`)), Version: None}
	if len(r.value) >= 2 {
		e.Version = int16(r.value[0])<<8 | int16(r.value[1])
	}
	if r.problem != nil {
		e.Problem = r.problem.Error()
	}
	return e
}

// fatal adds a record's client to the plan if that client cannot continue after the downgrade. That is the case if the client
// would lose its API, its transactional id, or a field that its open transaction needs.
func (p *Planner) fatal(rec lossyRecord, r Result) {
	f := Fatal{Entity: string(rec.entity)}
	switch {
	case rec.log == TransactionsLog:
		if !f.producer(rec.value, r.Lost) {
			return
		}
	case r.Lost&WholeRecord != 0:
		k, err := groupmeta.DecodeKey(rec.key)
		if err != nil {
			return
		}
		switch k := k.(type) {
		case *groupmeta.ConsumerGroupMemberMetadataKey:
			v := groupmeta.NewConsumerGroupMemberMetadataValue()
			if _, err := v.Decode(rec.value); err == nil && v.ClassicMemberMetadata != nil && len(v.ClassicMemberMetadata.SupportedProtocols) > 0 {
				return // this member can continue: it uses the classic protocol, so it rejoins, and the group becomes a classic one
			}
			f.Member = k.MemberID
		case *groupmeta.ShareGroupMemberMetadataKey:
			f.Member = k.MemberID
		case *groupmeta.StreamsGroupMemberMetadataKey:
			f.Member = k.MemberID
		default:
			return
		}
	default:
		return
	}
	p.plan.FatalClients++
	if len(p.plan.Fatal) < maxFatal {
		p.plan.Fatal = append(p.plan.Fatal, f)
	}
}

// producer fills in f from the record of a transactional id, and reports whether the lost fields stop the producer. A producer
// stops if its whole record is lost. Otherwise it stops only if its open transaction needs a lost field of transaction.version 2.
// Older releases support only transaction versions 0 and 1.
func (f *Fatal) producer(value []byte, lost Fields) bool {
	const ongoing, prepareAbort, dead = 1, 3, 6
	v := txnlog.NewTransactionLogValue()
	if _, err := v.Decode(value); err != nil || v.TransactionStatus == dead {
		return false
	}
	f.ProducerID = v.ProducerID
	f.InTransaction = v.TransactionStatus >= ongoing && v.TransactionStatus <= prepareAbort
	return lost&WholeRecord != 0 ||
		f.InTransaction && (lost&(NextProducerID|NextProducerEpoch) != 0 || lost&ClientTransactionVersion != 0 && v.ClientTransactionVersion > 1)
}

// Plan returns the result so far. The planner can continue afterwards.
func (p *Planner) Plan() *Plan {
	plan := p.plan
	plan.Losses, plan.Ignored = sortedLosses(p.losses), sortedLosses(p.ignored)
	plan.Fatal, plan.ConsumerGroups = slices.Clone(plan.Fatal), slices.Sorted(slices.Values(plan.ConsumerGroups))
	plan.Between = IncompatibleBetween(plan.From.Version, plan.To.Version)
	if !plan.To.Release.Tolerates() && plan.To.Version < plan.From.Version {
		plan.Via = plan.To.Release.Tolerant()
	}
	return &plan
}

// sortedLosses returns the losses in a fixed order, and counts the groups or transactional ids of each.
func sortedLosses(all map[lossKey]*Loss) []Loss {
	var losses []Loss
	for _, l := range all {
		one := *l
		one.Examples = slices.Clone(l.Examples)
		one.Entities = len(l.byEntity)
		for e, n := range l.byEntity {
			one.Top = append(one.Top, EntityCount{e, n})
		}
		slices.SortFunc(one.Top, func(a, b EntityCount) int {
			return cmp.Or(cmp.Compare(b.Records, a.Records), cmp.Compare(a.Entity, b.Entity))
		})
		one.Top = slices.Clip(slices.Clone(one.Top[:min(len(one.Top), maxTop)]))
		one.byEntity = nil
		losses = append(losses, one)
	}
	slices.SortFunc(losses, func(a, b Loss) int {
		return cmp.Or(cmp.Compare(a.Log, b.Log), cmp.Compare(a.Type, b.Type), cmp.Compare(a.What, b.What))
	})
	return losses
}

// ErrLossy is wrapped by every error in [Plan.Err].
var ErrLossy = errors.New("the downgrade loses records or fields")
