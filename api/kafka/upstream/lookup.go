package upstream

import (
	"context"

	"github.com/kcoord/kcoord/coordinator/txn"
)

// Lookup finds the topics of one request. Call AddName or AddID for each topic, then Ask.
type Lookup struct {
	topics            *Topics
	offsetsPartitions int32
	names             []string   // topic names that the method Ask will request from the broker
	ids               [][16]byte // topic ids that the method Ask will request from the broker

	ByName map[string]*Topic
	ByID   map[[16]byte]*Topic
	Err    error // why the broker could not be asked. nil: missing topics do not exist
}

// Lookup returns an empty Lookup. offsetsPartitions is the number of partitions of __consumer_offsets. This topic
// exists in kcoord, even if the broker does not have it.
func (t *Topics) Lookup(offsetsPartitions int32) *Lookup {
	return &Lookup{topics: t, offsetsPartitions: offsetsPartitions, ByName: map[string]*Topic{}, ByID: map[[16]byte]*Topic{}}
}

// AddName adds a topic to the lookup, and looks for it in the cached metadata. If the topic or one of the partitions is not
// there, Ask will request the topic from the broker.
func (l *Lookup) AddName(name string, partitions ...int32) {
	if name == txn.OffsetsTopic {
		l.ByName[name] = &Topic{Name: name, Partitions: l.offsetsPartitions}
		return
	}
	t := l.topics.Find([]byte(name))
	l.ByName[name] = t
	if !hasEach(t, partitions) {
		l.names = append(l.names, name)
	}
}

// AddID does the same as AddName for a topic that is given by its id.
func (l *Lookup) AddID(id [16]byte, partitions ...int32) {
	t := l.topics.FindID(id)
	l.ByID[id] = t
	if !hasEach(t, partitions) {
		l.ids = append(l.ids, id)
	}
}

func hasEach(t *Topic, partitions []int32) bool {
	if t == nil {
		return false
	}
	for _, p := range partitions {
		if !t.Has(p) {
			return false
		}
	}
	return true
}

// Ask asks the broker for all topics and partitions that were not found, because they may be new.
func (l *Lookup) Ask(ctx context.Context) {
	if len(l.names)+len(l.ids) == 0 {
		return
	}
	l.Err = l.topics.Ask(ctx, l.names, l.ids)
	for _, name := range l.names {
		l.ByName[name] = l.topics.Result(name, l.Err)
	}
	for _, id := range l.ids {
		l.ByID[id] = l.topics.ResultID(id, l.Err)
	}
}

// Has reports whether a partition exists.
func (l *Lookup) Has(topic string, partition int32) bool {
	t := l.ByName[topic]
	return t != nil && t.Has(partition)
}

// Result returns the named topic after a call of Ask. The argument err is the error that Ask has returned. The result is nil if
// the topic does not exist, or if Ask has failed and the cache has no usable entry for the topic.
func (t *Topics) Result(name string, err error) *Topic {
	if err != nil {
		return t.Find([]byte(name))
	}
	return t.Asked(name)
}

// ResultID does the same as Result for the id of a topic.
func (t *Topics) ResultID(id [16]byte, err error) *Topic {
	if err != nil {
		return t.FindID(id)
	}
	return t.AskedID(id)
}
