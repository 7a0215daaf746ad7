package upstream

import (
	"cmp"
	"maps"
	"slices"
)

// questionBatch contains the calls of Ask that are answered by a single request to the broker, and the topics that they ask for.
type questionBatch struct {
	questions []*question
	names     map[string]bool
	ids       map[[16]byte]bool
}

// inBatches splits questions into batches of at most maxNamed different topics. It sorts the questions, so that those
// about the same names share a batch.
func inBatches(questions []*question) (batches []*questionBatch) {
	slices.SortFunc(questions, func(a, b *question) int { return slices.Compare(a.names, b.names) })
	var last *questionBatch
	for _, q := range questions {
		if last == nil || sizeWith(last.names, q.names)+sizeWith(last.ids, q.ids) > maxNamed {
			last = &questionBatch{names: map[string]bool{}, ids: map[[16]byte]bool{}}
			batches = append(batches, last)
		}
		last.add(q)
	}
	return batches
}

// sizeWith returns an upper bound for the size of set after keys are added to it.
func sizeWith[K comparable](set map[K]bool, keys []K) int {
	size := len(set)
	for _, key := range keys {
		if !set[key] {
			size++
		}
	}
	return size
}

func (b *questionBatch) add(q *question) {
	b.questions = append(b.questions, q)
	for _, name := range q.names {
		b.names[name] = true
	}
	for _, id := range q.ids {
		if id != ([16]byte{}) { // no topic has the zero id
			b.ids[id] = true
		}
	}
}

func (b *questionBatch) sortedNames() []string { return slices.Sorted(maps.Keys(b.names)) }

func (b *questionBatch) reply(unknown unknownTopics, err error) {
	for _, q := range b.questions {
		q.done <- cmp.Or(err, unknown.errorFor(q))
	}
}
