package rollback

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math/bits"
	"slices"

	mv "github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// Limits that keep a report small.
const (
	maxEntities = 100_000 // the most groups or transactional ids in one list
	maxExamples = 5
)

// Logs contains the topics of the coordinators.
var Logs = []mv.Log{mv.GroupLog, mv.TransactionsLog}

// Survey collects the results of all partitions.
type Survey struct {
	Report
	// Bootstrap is an address at which kafka-features reaches the cluster. It may be empty.
	Bootstrap string
	// CommandConfig is the file with the settings that kafka-features needs to log in. It may be empty.
	CommandConfig string

	target  mv.Target
	judge   *judge
	planner *mv.Planner // sees the latest records, and finds the clients that cannot continue
	tallies map[tallyKey]*tally

	from    mv.Version // the cluster's metadata.version; 0 if it is not known
	isNewer bool       // the cluster's metadata.version is newer than any that kcoord knows; from is then the latest known one
	levels  mv.Levels  // the cluster's feature levels; valid only if from is known

	affected    map[Effect]*nameSet
	hasVersion1 bool // an id with the effect idsTooNew has clientTransactionVersion 1; a broker at transaction.version=1 writes that when it aborts a transaction

	skipsFollowers bool

	tolerant      *judge // predicts how the release firstTolerant would handle a record
	stopsTolerant bool   // a record that the target release cannot load would also stop Kafka 3.4.1 (firstTolerant)
}

// NewSurvey begins the survey for a rollback.
func NewSurvey(to mv.Target) *Survey {
	return &Survey{
		Report: Report{To: to.String(), Tolerates: to.Release.Tolerates()},
		target: to, judge: newJudge(to), tolerant: newJudge(firstTolerant), planner: mv.NewPlanner(to, to), tallies: map[tallyKey]*tally{},
		affected: map[Effect]*nameSet{},
	}
}

type tallyKey struct {
	log       mv.Log
	typ       int16
	what      mv.Fields  // has exactly one bit set
	outcome   mv.Outcome // mv.Read if the loss concerns only a field
	isIgnored bool
}

// tally counts the records of one type that have the same kind of data loss in the downgrade.
type tally struct {
	Loss
	byEntity map[string]*EntityRecords
}

// eachTally calls visit with the tally of each kind of data loss that the downgrade causes in a record.
func (s *Survey) eachTally(rec *record, visit func(*tally)) {
	for rest := rec.lost | rec.ignored; rest != 0; rest &= rest - 1 {
		what := mv.Fields(1) << bits.TrailingZeros32(uint32(rest))
		key := tallyKey{log: rec.log, typ: prefixOf(rec.key), what: what, isIgnored: rec.lost&what == 0}
		if what == mv.WholeRecord || what == mv.Damaged {
			key.outcome = rec.outcome
		}
		if s.tallies[key] == nil {
			s.tallies[key] = &tally{byEntity: map[string]*EntityRecords{}}
		}
		visit(s.tallies[key])
	}
}

// prefixOf returns the first two bytes of b as a number: the record type if b is a key, or the version if b is a value. It
// returns -1 if b is too short.
func prefixOf(b []byte) int16 {
	if len(b) < 2 {
		return -1
	}
	return int16(binary.BigEndian.Uint16(b))
}

// count adds a stored record to the survey's totals. The record counts as superseded, unless countLatest is later called for it.
func (s *Survey) count(rec *record, f recordbatch.Frame, stored *recordbatch.Record) {
	s.Records++
	if !rec.isTombstone {
		s.Superseded++
	}
	if stopsLoad(rec.outcome) && !s.stopsTolerant {
		s.stopsTolerant = stopsLoad(s.tolerant.outcome(rec.log, f, stored))
	}
	s.eachTally(rec, func(t *tally) {
		t.Records++
		if rec.isTombstone {
			t.Tombstones++
		} else {
			t.Superseded++
		}
		if len(t.Examples) < maxExamples {
			t.Examples = append(t.Examples, exampleOf(rec))
		}
		switch e := t.byEntity[rec.entity]; {
		case !rec.hasEntity:
		case e != nil:
			e.Records++
		case len(t.byEntity) < maxEntities:
			t.byEntity[rec.entity] = &EntityRecords{Entity: Text(rec.entity), Records: 1}
		default:
			t.AtLeast = true
		}
	})
}

// countLatest corrects the totals for a record that was already passed to count, and has turned out to be the latest of its key.
func (s *Survey) countLatest(rec *record) {
	if rec.isTombstone {
		return
	}
	s.Superseded--
	if rec.lost != 0 {
		s.planner.Visit(rec.log, rec.partition, rec.key, rec.value)
		s.noteEffects(rec)
	}
	s.eachTally(rec, func(t *tally) {
		t.Superseded--
		if e := t.byEntity[rec.entity]; e != nil && rec.hasEntity {
			e.Latest++
		}
	})
}

func exampleOf(rec *record) Example {
	_, key, _ := mv.Describe(rec.log, rec.key, nil)
	e := Example{Entity: Text(rec.entity), Partition: rec.partition, Offset: rec.offset, Key: Text(bytes.Trim(key, `"`)), Version: prefixOf(rec.value)}
	if rec.problem != nil {
		e.Problem = Text(rec.problem.Error())
	} else if rec.isTooNew {
		e.Problem = Text(fmt.Sprintf("the release does not know version %d", e.Version))
	}
	return e
}

// addFailure reports a partition whose load stops at rec, and the groups or transactional ids that are lost as a result.
func (s *Survey) addFailure(rec *record, names []string) {
	s.affect([...]Effect{mv.GroupLog: groupsNotLoaded, mv.TransactionsLog: idsNotLoaded}[rec.log], names...)
	s.FailedPartitions = append(s.FailedPartitions, FailedPartition{
		Log: rec.log.String(), Partition: rec.partition, Outcome: rec.outcome.String(), Offset: rec.offset,
		Entities: len(names), Names: texts(names[:min(len(names), maxEntities)]), log: rec.log, outcome: rec.outcome,
	})
}

// Finish completes the report after the last partition.
func (s *Survey) Finish() *Report {
	for _, key := range slices.SortedFunc(maps.Keys(s.tallies), func(a, b tallyKey) int {
		return cmp.Or(cmp.Compare(a.log, b.log), cmp.Compare(a.typ, b.typ), cmp.Compare(b.outcome, a.outcome), cmp.Compare(a.what, b.what))
	}) {
		t := s.tallies[key]
		t.key, t.Log, t.Type = key, key.log.String(), mv.Loss{Log: key.log, Type: key.typ}.TypeName()
		t.What, t.Outcome, t.Entities = key.what.Names()[0], key.outcome.String(), len(t.byEntity)
		for _, e := range t.byEntity {
			t.Top = append(t.Top, *e)
		}
		slices.SortFunc(t.Top, func(a, b EntityRecords) int {
			return cmp.Or(cmp.Compare(min(b.Latest, 1), min(a.Latest, 1)), cmp.Compare(b.Records, a.Records), cmp.Compare(a.Entity, b.Entity))
		})
		t.Reason = t.reason()
		if stopsLoad(key.outcome) || !key.isIgnored && t.Records > t.Superseded+t.Tombstones {
			s.Losses = append(s.Losses, t.Loss)
		} else {
			s.Ignored = append(s.Ignored, t.Loss)
		}
	}
	plan := s.planner.Plan()
	s.FatalClients, s.DeletedConsumerGroups, s.ConsumerGroups = plan.FatalClients, plan.DeletedConsumerGroups, texts(plan.ConsumerGroups)
	for _, f := range plan.Fatal {
		s.Fatal = append(s.Fatal, FatalClient{Text(f.Entity), Text(f.Member), f.ProducerID, f.InTransaction})
	}
	s.Affected = s.listAffected()
	s.conclude()
	return &s.Report
}
