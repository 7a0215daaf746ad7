package state

import (
	"iter"
	"slices"
	"strings"
)

// Topic is a list of partitions of a topic.
type Topic struct {
	Name       string
	Partitions []int32
}

// Topics are partitions, sorted by topic and number, without duplicates. They are immutable.
type Topics []Topic

// TopicsOf returns sorted partitions. It omits topics without partitions.
func TopicsOf(ts ...Topic) Topics {
	if sorted(ts) {
		return ts
	}
	ts = slices.Clone(ts)
	slices.SortFunc(ts, func(a, b Topic) int { return strings.Compare(a.Name, b.Name) })
	var out Topics
	for _, t := range ts {
		if len(t.Partitions) == 0 {
			continue
		}
		if n := len(out); n == 0 || out[n-1].Name != t.Name {
			out = append(out, Topic{Name: t.Name})
		}
		last := &out[len(out)-1]
		last.Partitions = append(last.Partitions, t.Partitions...)
	}
	for i := range out {
		slices.Sort(out[i].Partitions)
		out[i].Partitions = slices.Compact(out[i].Partitions)
	}
	return out
}

func sorted(ts []Topic) bool {
	for i, t := range ts {
		if len(t.Partitions) == 0 || i > 0 && ts[i-1].Name >= t.Name {
			return false
		}
		for j := range t.Partitions {
			if j > 0 && t.Partitions[j-1] >= t.Partitions[j] {
				return false
			}
		}
	}
	return true
}

func (ts Topics) find(name string) (int, bool) {
	return slices.BinarySearchFunc(ts, name, func(t Topic, name string) int { return strings.Compare(t.Name, name) })
}

// Has reports whether ts contains a partition.
func (ts Topics) Has(topic string, partition int32) bool {
	i, has := ts.find(topic)
	if !has {
		return false
	}
	_, has = slices.BinarySearch(ts[i].Partitions, partition)
	return has
}

// Contain reports whether ts contains all partitions in others.
func (ts Topics) Contain(others Topics) bool {
	for _, o := range others {
		for _, p := range o.Partitions {
			if !ts.Has(o.Name, p) {
				return false
			}
		}
	}
	return true
}

// With returns the union of ts and others.
func (ts Topics) With(others Topics) Topics {
	if len(ts) == 0 {
		return others
	}
	out := make(Topics, 0, len(ts)+len(others))
	return TopicsOf(append(append(out, ts...), others...)...)
}

// Without returns the partitions of ts that are not in others.
func (ts Topics) Without(others Topics) Topics {
	var out Topics
	for _, t := range ts {
		var left []int32
		for _, p := range t.Partitions {
			if !others.Has(t.Name, p) {
				left = append(left, p)
			}
		}
		if len(left) > 0 {
			out = append(out, Topic{t.Name, left})
		}
	}
	return out
}

// Within returns the partitions of ts that are also in others.
func (ts Topics) Within(others Topics) Topics { return ts.Without(ts.Without(others)) }

// All returns the topic and number of each partition.
func (ts Topics) All() iter.Seq2[string, int32] {
	return func(yield func(string, int32) bool) {
		for _, t := range ts {
			for _, p := range t.Partitions {
				if !yield(t.Name, p) {
					return
				}
			}
		}
	}
}

// Len returns the number of partitions.
func (ts Topics) Len() (n int) {
	for _, t := range ts {
		n += len(t.Partitions)
	}
	return n
}
