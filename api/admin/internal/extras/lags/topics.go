package lags

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/internal/extras/lag"
)

const maxTopicTotals = 50

// TopicTotal is the lag of several groups in a topic.
type TopicTotal struct {
	Topic  string
	Groups int32
	lag.Sum
}

// topicTotals maps each topic to its total lag over the groups that a survey selects.
type topicTotals map[string]*TopicTotal

func (all topicTotals) add(t lag.Topic) {
	total := all[t.Name]
	if total == nil {
		total = &TopicTotal{Topic: t.Name}
		all[t.Name] = total
	}
	total.Groups++
	total.Add(t.Total, t.IsPartial())
}

// highest returns the topics with the most lag.
func (all topicTotals) highest() []*TopicTotal {
	sorted := slices.SortedFunc(maps.Values(all), func(a, b *TopicTotal) int {
		return cmp.Or(cmp.Compare(b.Records(), a.Records()), strings.Compare(a.Topic, b.Topic))
	})
	return sorted[:min(len(sorted), maxTopicTotals)]
}
