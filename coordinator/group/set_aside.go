package group

import (
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// setAsideTopics returns the topics whose offsets the group has set aside.
func (e *entry) setAsideTopics() (topics []setaside.Topic) {
	if !e.own.HasRecordWith(setaside.LabelPrefix) {
		return nil // avoids the allocation in Labels
	}
	for _, label := range e.own.Labels() {
		if t, ok := setaside.ParseLabel(label); ok {
			topics = append(topics, t)
		}
	}
	return topics
}

func (e *entry) readSetAside(t setaside.Topic) setaside.Record {
	return setaside.Decode(e.own.Record(t.Label()))
}

// writeSetAside writes the record with the offsets that are set aside for a deleted topic. A nil value deletes the record.
func (e *entry) writeSetAside(t setaside.Topic, value []byte, out *output) {
	out.Record(private(ownership.Key(e.id, t.Label()), value))
}

// setAside copies committed offsets into the record that keeps them in case their deleted topic returns.
func (m *Machine) setAside(e *entry, t setaside.Topic, partitions []int32, out *output) {
	rec := e.readSetAside(t)
	rec.Since = m.now.UnixMilli()
	for _, partition := range partitions {
		o, _ := m.hard.Group(e.id).Offset(t.Name, partition)
		kept := setaside.Offset{Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: []byte(o.Metadata)}
		if !o.Expires.IsZero() {
			kept.Expires = o.Expires.UnixMilli()
		}
		rec.Offsets[partition] = kept
	}
	e.writeSetAside(t, rec.Encode(), out)
}

// isHidden reports whether a topic seems deleted, and the group has set its offsets aside. Some of the topic's offsets can still
// be in the group, because their partitions have pending offsets of a transaction. Clients must not see those offsets.
func (m *Machine) isHidden(e *entry, topic string) bool {
	if !e.own.HasRecordWith(setaside.LabelPrefix) {
		return false
	}
	_, exists := m.consumers.Catalog().ByName(topic)
	return !exists && e.own.Record(setaside.Topic{Name: topic, ID: m.env.TopicID(topic)}.Label()) != nil
}

// putBack commits the offsets that were set aside for topics that have now returned. Their retention time starts again, because
// the group may have expired in the meantime.
func (m *Machine) putBack(e *entry, r setaside.PutBack, out *output) (done setaside.Result) {
	if e.quarantined {
		return done
	}
	for _, t := range r.Topics {
		recs, hasPending := m.missingOffsets(e, t)
		if hasPending {
			done.HasPending = true
			continue
		}
		for _, rec := range recs {
			out.Record(rec)
		}
		done.Offsets += len(recs)
		e.writeSetAside(t, nil, out)
	}
	if done.Offsets > 0 {
		m.create(e)
		m.checkSoon(e)
	}
	return done
}

// missingOffsets returns the records that restore a topic's set-aside offsets. It skips the partitions that have a newer
// committed offset. If a remaining partition has a pending offset, a new record would supersede that offset. missingOffsets then
// returns no records, and hasPending is true.
func (m *Machine) missingOffsets(e *entry, t setaside.Topic) (recs []state.Record, hasPending bool) {
	g, offsets := m.hard.Group(e.id), e.readSetAside(t).Offsets
	for _, partition := range slices.Sorted(maps.Keys(offsets)) {
		if g != nil {
			if _, hasNewer := g.Offset(t.Name, partition); hasNewer {
				continue
			}
			if g.HasPending(t.Name, partition) {
				return nil, true
			}
		}
		kept := offsets[partition]
		o := state.Offset{Offset: kept.Offset, LeaderEpoch: kept.LeaderEpoch, Metadata: string(kept.Metadata), Committed: m.now}
		if kept.Expires != 0 {
			o.Expires = time.UnixMilli(kept.Expires).UTC()
		} else {
			o.TopicID = t.ID // a record can store a topic id or an expiry time, but not both
		}
		recs = append(recs, state.Record{Kind: state.KindOffset, Group: e.id, Topic: t.Name, Partition: partition, Offset: o})
	}
	return recs, false
}

// expireSetAside deletes the set-aside offsets whose retention time has passed. If the group's members may still subscribe to a
// topic, it restarts the retention time of that topic's offsets instead.
func (m *Machine) expireSetAside(e *entry, _ setaside.Expire, out *output) setaside.Result {
	for _, t := range e.setAsideTopics() {
		rec := e.readSetAside(t)
		// The retention time starts when the last member leaves. rec.Since can be earlier than that, because it is renewed only
		// at each expiry check. So add the interval between two checks.
		expires := time.UnixMilli(rec.Since).Add(setaside.ExpiryInterval).Add(m.cfg.Retention).UnixMilli()
		for _, o := range rec.Offsets {
			expires = max(expires, o.Expires)
		}
		switch {
		case m.mayBeRead(e, t.Name):
			rec.Since = m.now.UnixMilli()
			e.writeSetAside(t, rec.Encode(), out)
		case expires <= m.now.UnixMilli() && m.env.Until(time.UnixMilli(expires), m.cfg.Retention) <= 0:
			e.writeSetAside(t, nil, out)
		}
	}
	return setaside.Result{}
}

// mayBeRead reports whether the group's members would keep the offsets of a topic from expiring.
func (m *Machine) mayBeRead(e *entry, topic string) bool {
	if e.members == nil || e.members.Empty() {
		return false
	}
	_, isPaused := m.cfg.expiresAt(e, state.Offset{})
	return isPaused || isSubscribed(e.members, topic)
}

// dropSetAside deletes all set-aside offsets of a group. Otherwise they would create the group again when their topic returns.
func (e *entry) dropSetAside(out *output) {
	for _, t := range e.setAsideTopics() {
		e.writeSetAside(t, nil, out)
	}
}

func refuseSetAside[Req any](Req, int16) setaside.Result { return setaside.Result{} }
