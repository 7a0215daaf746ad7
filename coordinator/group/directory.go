package group

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/group/internal/consumer"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/timerheap"
	"github.com/kcoord/kcoord/coordinator/shard/directory"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// entry is the directory's entry for a group. There is one for every stored group, and for every group id in memory,
// even if the group does not exist.
type entry struct {
	directory.Entry
	*resident // points to notResident while nothing of the group is in memory
	id        string

	protocolType string // the protocol type that List returns while the group is not in memory
	kind         groupKind

	reported      change // the most urgent kind of change that Machine.report has passed on since the latest Copy request
	isUnsampled   bool   // the group is in Machine.unsampled
	wasLoaded     bool   // the group has been loaded since the shard opened
	hadPending    bool   // the group had pending offsets when the shard opened
	hasRebalanced bool   // the group has rebalanced since the shard opened; set only while the history is on

	quarantined bool
	hasPending  bool // the group has pending offsets, so it stays in memory until their marker arrives

	habit history.Habit // how the group usually commits; set only while it is evicted (see saveHabits)

	check timerheap.Timer[*entry] // fires when something in the group may expire; not set if nothing will
}

// resident is the part of an entry that only groups in memory have.
type resident struct {
	members     members // nil if the group does not exist, is in quarantine or is not supported
	memberBytes int     // the group's part of Machine.MemberBytes
	own         ownership.State
	refused     *membercheck.Record // the decoded record of refused commits, or nil; it is replaced, never changed
	resets      int                 // the value of state.Group.Resets at the latest call of Machine.report

	committer history.Committer // sender of the latest commit that Machine.follow examined as possibly unusual
}

// notResident is an empty value, shared by the entries of all groups that are not in memory. It must not be changed.
// residentEntry gives an entry its own value.
var notResident resident

// residentEntry returns the entry of a group that is in memory or is being loaded.
func (m *Machine) residentEntry(id string) *entry {
	e := m.dir.Entry(id)
	if e.resident == &notResident {
		e.resident = new(resident)
	}
	return e
}

// ID implements directory.Entity.
func (e *entry) ID() string { return e.id }

func newEntry(id string) *entry {
	e := &entry{resident: &notResident, id: id}
	e.check.Of = e
	return e
}

// Has implements machine.Machine.
func (m *Machine) Has(id string) bool { return m.dir.Has(id) }

// Known implements machine.Machine. Groups with unreadable records are loaded immediately, so that operators learn of
// them.
func (m *Machine) Known(id string, headers []state.Record, pending bool) (load bool) {
	e := m.dir.Entry(id)
	e.Stored, e.hadPending = true, pending
	load = pending
	for _, h := range headers {
		switch {
		case h.Classic != nil:
			e.protocolType = h.Classic.ProtocolType
			load = load || len(h.Classic.Members) > 0
		case h.Kind == state.KindOther:
			e.learnKind(h.Type())
		case h.Kind == state.KindUnreadable:
			load = true
		}
	}
	m.checkSoon(e)
	return load || e.kind == kindConsumer && consumer.MayHaveMembers(headers)
}

// measure updates a group's entry after a record of the group was applied.
func (m *Machine) measure(e *entry, g *state.Group, kind state.Kind) {
	quarantined, hasPending := false, false
	if g != nil {
		quarantined, hasPending = g.Quarantined(), g.Pending() > 0
	}
	if e.Stored != (g != nil) {
		if e.Stored = g != nil; e.Stored {
			e.own.Created()
		}
		m.dir.Changed(e, m.now, e.idle())
	}
	m.resize(e, g)
	if kind == state.KindOther || kind == state.KindUnreadable && e.kind != kindClassic {
		e.kind, e.protocolType = kindClassic, ""
		if g != nil {
			e.learnKind(g.OtherType())
		}
	}
	if kind == state.KindGroup && e.kind == kindClassic && g != nil && g.Classic() != nil {
		e.protocolType = g.Classic().ProtocolType
	}
	if quarantined == e.quarantined && hasPending == e.hasPending {
		return
	}
	if quarantined != e.quarantined {
		m.checkSoon(e)
		if quarantined {
			m.counts.Quarantined++
		} else {
			m.counts.Quarantined--
		}
	}
	e.quarantined, e.hasPending = quarantined, hasPending
	m.used(e)
}

// resize updates the memory size of an entry and its group.
func (m *Machine) resize(e *entry, g *state.Group) {
	// These are sizes in bytes. They count only the memory that an eviction frees. So they include an empty classic or consumer
	// group, but not the entry of a stored group, which stays in memory.
	const inMemory, unstored, emptyGroup = 160, 160, 370
	size := inMemory + len(e.id) + e.own.Size()
	if e.refused != nil {
		size += e.own.Size() // an estimate of the decoded record
	}
	if g != nil {
		size += g.Size()
	} else {
		size += unstored
	}
	if e.members != nil && e.members != members(m.noMembers) {
		size += emptyGroup + e.members.ReportSize()
	}
	m.dir.Resize(e, size)
}

// Loaded implements machine.Machine.
func (m *Machine) Loaded(now time.Time, id string, out *output) {
	m.begin(now, out)
	e := m.residentEntry(id)
	if e.Stored && !e.check.Set() {
		m.checkSoon(e)
	}
	m.revive(e)
	m.resize(e, m.hard.Group(id))
	m.dir.Loaded(e, e.idle())
	m.history.resample(e)
	m.history.restoreHabits(e)
}

// KeepLoaded keeps a newly loaded group in memory, because a request for it is expected soon. Eviction treats the group as if its
// last use was earlier than the given time. KeepLoaded must not be called while the machine handles a request or a timer.
func (m *Machine) KeepLoaded(id string, before time.Time) { m.dir.Expected(m.dir.Find(id), before) }

// idle reports whether the group may be evicted.
func (e *entry) idle() bool {
	move := e.own.Move() // a move in the phase Restored does not prevent eviction, because a restore puts every group into that phase
	return !e.quarantined && !e.hasPending && (move == nil || move.Phase == ownership.Restored) && (e.members == nil || e.members.Idle())
}

// used tells the directory that a group was used, and whether it is idle now.
func (m *Machine) used(e *entry) { m.dir.Used(e, m.now, e.idle()) }

// IdleSize implements machine.Machine.
func (m *Machine) IdleSize() int { return m.dir.IdleSize() }

// Evict implements machine.Machine.
func (m *Machine) Evict(durable storage.Offset, before time.Time) (oldest, latest time.Time, some bool) {
	return m.dir.Evict(durable, before)
}

// TransientSizes implements machine.Cache.
func (m *Machine) TransientSizes() (unused, unstored int) { return m.dir.TransientSizes() }

// EvictTransient implements machine.Cache.
func (m *Machine) EvictTransient(durable storage.Offset, before time.Time) (oldest, latest time.Time, some bool) {
	return m.dir.EvictTransient(durable, before)
}

// Evictions implements machine.Cache.
func (m *Machine) Evictions() int64 { return m.dir.Evictions() }

// Unload implements machine.Machine.
func (m *Machine) Unload(id string) { m.dir.Unload(m.dir.Entry(id)) }

// unload removes a group from memory. Only the directory calls it.
func (m *Machine) unload(e *entry) {
	if e.members != nil && e.members.Kind() == e.kind {
		e.protocolType = e.members.ProtocolType()
	}
	if e.quarantined {
		m.counts.Quarantined--
	}
	m.memberBytes -= e.memberBytes
	e.resident, e.quarantined, e.hasPending = &notResident, false, false
	m.history.saveHabits(e)
	m.hard.Evict(e.id)
	if !e.Stored {
		m.expiry.Cancel(&e.check)
		delete(m.history.unsampled, e)
	}
}
