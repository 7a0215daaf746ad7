package lags

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/lag"
)

const maxTopicTotals = 50

// topicLag is the lag of one or more groups in a topic.
type topicLag struct {
	name                string
	groups              int32
	records             int64
	age                 int64 // the highest known one, in milliseconds; -1: none is known
	isPartial, isUnread bool
}

func appendTopics(all []topicLag, g *lag.Group) []topicLag {
	for t := range g.AllTopics() {
		records, _ := t.Lag()
		age, isKnown := t.Age()
		if !isKnown {
			age = -1
		}
		all = append(all, topicLag{t.Name, 1, records, age, t.IsPartial(), t.IsUnread()})
	}
	return all
}

// topicsOf is like appendTopics, for offsets that have their lags.
func topicsOf(offsets []*adminpb.PartitionOffset, lacksEnds, hasAges bool) (all []topicLag) {
	byName := map[string][]*adminpb.PartitionOffset{}
	for _, o := range offsets {
		byName[o.Topic] = append(byName[o.Topic], o)
	}
	for name, offsets := range byName {
		var l adminpb.ListedGroup
		sumLag(&l, offsets, lacksEnds, hasAges)
		if isPartial := l.UncommittedPartitions+l.GetUnknownPartitions() > 0; l.Lag != nil || isPartial {
			all = append(all, topicLag{name, 1, l.GetLag(), millisOf(l.LagSeconds), isPartial, l.GetLag() > 0 || l.UncommittedPartitions > 0})
		}
	}
	return all
}

// millisOf returns -1 for nil.
func millisOf(seconds *float64) int64 {
	if seconds == nil {
		return -1
	}
	return int64(*seconds * 1000)
}

// topicTotals sums the lag of groups by topic.
type topicTotals map[string]*topicLag

func (all topicTotals) add(topics []topicLag) {
	for _, t := range topics {
		sum := all[t.name]
		if sum == nil {
			all[t.name] = new(t)
			continue
		}
		sum.groups, sum.records, sum.isPartial = sum.groups+t.groups, sum.records+t.records, sum.isPartial || t.isPartial
		sum.age = max(sum.age, t.age)
	}
}

// messages returns the topics with the most lag.
func (all topicTotals) messages() (messages []*adminpb.TopicTotals) {
	sorted := slices.SortedFunc(maps.Values(all), func(a, b *topicLag) int {
		return cmp.Or(cmp.Compare(b.records, a.records), strings.Compare(a.name, b.name))
	})
	for _, t := range sorted[:min(len(sorted), maxTopicTotals)] {
		m := &adminpb.TopicTotals{Topic: validText(t.name), Groups: t.groups, Lag: t.records, Partial: t.isPartial}
		if t.age > 0 || t.age == 0 && t.records == 0 && !t.isPartial {
			m.LagSeconds = new(float64(t.age) / 1000)
		}
		messages = append(messages, m)
	}
	return messages
}
