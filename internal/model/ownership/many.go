package ownership

import (
	"iter"
	"slices"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// QuestionsAtOnce is how many owners kcoord looks up at the same time.
const QuestionsAtOnce = 256

// WithOwners iterates over the ids of a request about many groups or transactional ids. Before each batch of ids, it calls lookUp
// for those that needsOwner selects, so that they share their requests to the broker.
//
// One lookup for the whole request is not enough, because the answer that a name is new expires after newFor. In a long request,
// each remaining name would then wait for a lookup of its own.
func WithOwners(kind entity.Kind, ids []string, needsOwner func(entity.Name) bool, lookUp func([]Question)) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		next := 0
		for batch := range slices.Chunk(ids, QuestionsAtOnce) {
			var questions []Question
			for _, id := range batch {
				if name := (entity.Name{Kind: kind, ID: id}); needsOwner(name) {
					questions = append(questions, Question{Name: name})
				}
			}
			if len(questions) > 1 {
				lookUp(questions)
			}
			for _, id := range batch {
				if !yield(next, id) {
					return
				}
				next++
			}
		}
	}
}
