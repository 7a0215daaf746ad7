package group

import (
	"fmt"
	"io"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/classic"
	"github.com/kcoord/kcoord/coordinator/group/internal/consumer"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/coordinator/internal/timerheap"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/shard/directory"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// Machine is the state machine of the groups of one shard.
type Machine struct {
	cfg  Config
	env  Env
	hard *state.Groups // changed only by Apply
	dir  *directory.Directory[*entry]

	now       time.Time // time of the current step
	step      classic.Step
	timers    classic.Timers
	noMembers *noMembers
	consumers consumer.Step
	expiry    timerheap.Sweep[*entry]

	memberBytes int  // memory of the members of all groups
	mustThaw    bool // consumer groups were turned on again, so the next step must call thaw
	isUnlimited bool // lifts the size limit on the current step's records, for example those of a consumer group or of a move to kcoord

	history recorder
	checked membercheck.Table

	counts Counters
	before Counters // counts at the start of the step
}

type output = machine.Output[state.Record, Response, Effect]

// Effect is a Check, an Assign, a Rebalance, a Refusal or a history.Written. The caller sends a Check back to the
// machine as a request, runs an Assign, and logs a Rebalance or a Refusal. It also logs the effects of package membercheck.
type Effect = any

var (
	_ machine.Machine[Request, state.Record, Response, Effect] = (*Machine)(nil)
	_ machine.Admitter[Request]                                = (*Machine)(nil)
	_ machine.Cache                                            = (*Machine)(nil)
	_ machine.Historian                                        = (*Machine)(nil)
	_ machine.Replacer[state.Record]                           = (*Machine)(nil)
	_ machine.Shifter                                          = (*Machine)(nil)
)

// Counters counts events since the machine was created. Quarantined is an exception: it is the number of groups that are in
// quarantine now.
type Counters struct {
	Rebalances     int64 // generations that got their assignments
	Evicted        int64 // members that were removed because they were silent, or late to join or to sync
	OffsetCommits  int64
	OffsetsExpired int64
	OffsetsDeleted int64 // offsets deleted by a request, or together with their group or topic
	GroupsExpired  int64
	GroupsDeleted  int64
	Quarantined    int64

	ConsumerRebalances int64 // how often the epoch of a consumer group grew
}

// New returns a machine without groups.
func New(cfg Config, env Env) *Machine {
	m := &Machine{hard: state.NewGroups()}
	m.env = env.withDefaults(m)
	m.dir = directory.New(newEntry, m.unload)
	m.history = recorder{m: m, txnSenders: map[int64]txnSender{}, unsampled: map[*entry]struct{}{}}
	m.step.Timers, m.step.Rand, m.step.UsedMemberBytes = &m.timers, env.Rand, m.env.MemberBytes
	m.consumers.Rand, m.consumers.UsedMemberBytes = env.Rand, m.env.MemberBytes
	m.consumers.Catalog, m.consumers.WasRestored = m.env.Catalog, m.env.WasRestored
	m.consumers.OffsetWaits = func(id, topic string, topicID [16]byte, partition int32) bool {
		return m.env.AreBrokersSilent() || m.withholds(m.dir.Find(id), topic, topicID, partition)
	}
	m.noMembers = &noMembers{classicMembers{classic.New("", time.Time{}), &m.step}}
	m.setConfig(cfg)
	return m
}

// Counters returns the counters. It must not be called during a step.
func (m *Machine) Counters() Counters { return m.counts }

// Touches implements machine.Machine.
func (m *Machine) Touches(req Request) (string, bool) { return req.Entity() }

// Handle implements machine.Machine.
func (m *Machine) Handle(now time.Time, in machine.Input[Request], out *output) {
	m.begin(now, out)
	in.Req, m.history.sender = splitSender(in.Req)
	id, one := in.Req.Entity()
	if !one {
		out.Reply(in.Token, m.handleAll(in.Req, out))
		return
	}
	m.before = m.counts
	e := m.dir.Find(id)
	if e == nil || !e.InMemory {
		panic(fmt.Sprintf("group %q: %T before it was loaded", id, in.Req))
	}
	m.revive(e)
	op := operation{m: m, e: e, token: in.Token, out: out}
	// The following requests are background work. They are also handled for groups in quarantine. They do not count as
	// a use of the group, so a group that was loaded only for them is evicted first.
	switch r := in.Req.(type) {
	case machine.Rewrite:
		out.Reply(in.Token, m.rewrite(e, r, out))
		return
	case ownership.Request:
		out.Reply(in.Token, m.handleOwnership(e, r, out))
		return
	case Copy:
		out.Reply(in.Token, m.copy(e, r))
		return
	case Check:
		m.expiry.Done()
		m.check(e, out)
		out.Reply(in.Token, Checked{})
		return
	case setaside.Remove, setaside.PutBack, setaside.Expire:
		op.run(in.Req)
		m.history.remember(e, in.Req, out)
		return
	}
	if e.quarantined {
		op.refusal = coordinatorLoadInProgress // clients try again, and do not treat the group as empty
		op.run(in.Req)
		return
	}
	op.run(in.Req)
	m.end(e, out)
	m.history.remember(e, in.Req, out)
}

// handleAll handles a request about all groups of the shard.
func (m *Machine) handleAll(req Request, out *output) Response {
	switch r := req.(type) {
	case Marker:
		return m.marker(r, out)
	case List:
		return m.list(r)
	case Overview:
		return m.overview(r.List)
	case IDs:
		return m.ids()
	case FindTopics:
		return m.findTopics(r)
	case Quarantined:
		return m.quarantined()
	case PendingOf:
		return m.hard.Open(r.Producer)
	case machine.Rewrite:
		return machine.RewriteOrphans(r, state.Exactly, out)
	case history.Put:
		for _, rec := range r.Records {
			out.Record(private(rec.Key, rec.Value))
		}
		return nil
	}
	panic(fmt.Sprintf("unknown request %T", req))
}

// begin starts a step. It rounds the time down to milliseconds, because records contain only milliseconds. Otherwise
// the state in memory would differ from the state after a replay.
func (m *Machine) begin(now time.Time, out *output) {
	m.now = now.Truncate(time.Millisecond)
	m.step.Now, m.step.Out = m.now, out
	m.consumers.Now, m.consumers.Out, m.isUnlimited = m.now, out, false
	m.expiry.Begin(m.now)
	if m.mustThaw {
		m.thaw()
	}
}

// end finishes a step that used a group.
func (m *Machine) end(e *entry, out *output) {
	m.endConsumerStep(e, out)
	m.endClassicStep(e, out)
	m.countMembers(e)
	m.used(e)
}

// Shift implements machine.Shifter: it moves timers after the clock has jumped. Sessions, rebalances and the interval between
// retention checks measure elapsed time, so they move with the clock. The end of an offset's retention time is a date, so it does
// not move.
func (m *Machine) Shift(by time.Duration) {
	by = by.Truncate(time.Millisecond)
	m.timers.Shift(by)
	m.consumers.Timers.Shift(by)
	m.expiry.Jump(by)
	m.expiry.Shift(min(by, 0)) // never delay the retention checks: a wrong clock may have scheduled them, and an early check is harmless
}

// NextTimer implements machine.Machine.
func (m *Machine) NextTimer() (time.Time, bool) {
	at, fire := m.firstTimer()
	return at, fire != nil
}

// firstTimer returns the earliest of all timers, and the function that fires it. The function is nil if there is no timer. If a
// timer for members and the retention check are due at the same time, the timer for members comes first.
func (m *Machine) firstTimer() (at time.Time, fire func(*Machine, *output)) {
	if t := m.timers.First(); t != nil {
		at, fire = t.When(), (*Machine).fireClassic
	}
	if t := m.consumers.Timers.First(); t != nil && m.cfg.Consumer.Enabled && (fire == nil || t.When().Before(at)) {
		at, fire = t.When(), (*Machine).fireConsumer
	}
	if check, some := m.expiry.Next(); some && (fire == nil || check.Before(at)) {
		at, fire = check, (*Machine).checkFirst
	}
	return at, fire
}

// Fire implements machine.Machine.
func (m *Machine) Fire(now time.Time, out *output) {
	m.begin(now, out)
	if at, fire := m.firstTimer(); fire != nil && !at.After(m.now) {
		fire(m, out)
	}
}

// Replaced implements machine.Replacer.
func (m *Machine) Replaced(rec *state.Record) storage.Offset {
	if rec.Kind != state.KindOrphan {
		return m.hard.Replaced(rec)
	}
	if id, _, ok := ownership.ParseKey(rec.Key); ok && m.dir.Has(id) {
		return storage.Offset(m.dir.Find(id).own.At(rec.Key))
	}
	return -1
}

// Apply implements machine.Machine.
func (m *Machine) Apply(offset storage.Offset, rec *state.Record) {
	switch rec.Kind {
	case state.KindMarker:
		m.applyMarker(offset, rec)
		return
	case state.KindOrphan:
		m.applyPrivate(offset, rec)
		return
	}
	e := m.residentEntry(rec.Group)
	g, oldKind := m.hard.Apply(offset, rec), e.kind
	m.dir.Applied(e, offset)
	m.measure(e, g, rec.Kind)
	switch {
	case rec.Kind == state.KindOffset && rec.Tombstone:
		m.report(e, g, wentBack)
	case oldKind == kindConsumer && e.kind != oldKind: // urgent too: the group is still a consumer group at the broker, and that hinders a downgrade of Kafka
		m.report(e, g, wentBack)
	case rec.Kind == state.KindOffset && rec.Txn.Kind != storage.Pending, rec.Tombstone, e.kind != oldKind:
		m.report(e, g, advanced)
	}
}

// Dump writes the hard state (the state that records define) of the groups in memory as text. Equal states have equal texts, so
// tests can compare a live machine with a replay.
func (m *Machine) Dump(w io.Writer) { m.hard.Dump(w) }
