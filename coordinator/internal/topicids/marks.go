package topicids

import (
	"fmt"
	"slices"

	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/coordinator/shard"
)

// A mark is a record in topicShard. It says that groups may keep hidden offsets of a topic that seems deleted (see package
// setaside). The mark is durable before the first group hides such offsets, and is deleted after the last group has got them
// back. So at startup, kcoord finds these topics from the marks, and need not search all groups.

// markKeyPrefix is followed by setaside.Topic.Label.
const markKeyPrefix = "kcoord."

// markValue is the value of every mark. It only distinguishes a mark from a tombstone.
var markValue = []byte{1}

func (l *topicLog) isSetAside(name string, id [16]byte) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Contains(l.marks[name], id)
}

func (l *topicLog) hasMarks(name string) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return len(l.marks[name]) > 0
}

func (l *topicLog) allSetAside() (all []setaside.Topic) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for name, ids := range l.marks {
		for _, id := range ids {
			all = append(all, setaside.Topic{Name: name, ID: id})
		}
	}
	return all
}

func (l *topicLog) markSetAside(ids map[string][16]byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var added []setaside.Topic
	for name, id := range ids {
		if !slices.Contains(l.marks[name], id) {
			added = append(added, setaside.Topic{Name: name, ID: id})
		}
	}
	if err := l.writeMarks(added, markValue); err != nil {
		return err
	}
	for _, t := range added {
		l.marks[t.Name] = append(l.marks[t.Name], t.ID)
	}
	return nil
}

func (l *topicLog) unmarkSetAside(topics []setaside.Topic) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	// A mark says that groups may keep hidden offsets of a topic. Delete the marks from memory even if the write fails, because
	// their tombstones may be durable anyway. The next removal of offsets writes the marks again.
	for _, t := range topics {
		if l.absent[t.Name].id == t.ID {
			l.endAbsence(t.Name, [16]byte{})
		}
		l.marks[t.Name] = slices.DeleteFunc(l.marks[t.Name], func(id [16]byte) bool { return id == t.ID })
		if len(l.marks[t.Name]) == 0 {
			delete(l.marks, t.Name)
		}
	}
	return l.writeMarks(topics, nil)
}

// writeMarks waits until the records are durable.
//
// REQUIRES: mu held.
func (l *topicLog) writeMarks(topics []setaside.Topic, value []byte) error {
	if len(topics) == 0 {
		return nil
	}
	for _, t := range topics {
		_ = l.append(markKeyPrefix+t.Label(), value) // sync returns the error
	}
	if err := l.sync(); err != nil {
		return fmt.Errorf("%w: storing the ids of deleted topics: %w", shard.ErrFailed, err)
	}
	return nil
}
