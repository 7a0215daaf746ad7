package consumer

import "iter"

// Topic is a topic of the cluster.
type Topic struct {
	Name       string
	ID         [16]byte
	Partitions int32
}

// Catalog is an immutable snapshot of the cluster's topics. A nil Catalog means that the topics are not known yet.
type Catalog struct {
	version int64
	topics  []Topic
	byName  map[string]*Topic
	byID    map[[16]byte]*Topic
}

// NewCatalog returns a catalog that owns the given topics. Each later catalog of a process must have a higher version.
func NewCatalog(version int64, topics []Topic) *Catalog {
	c := &Catalog{version, topics, make(map[string]*Topic, len(topics)), make(map[[16]byte]*Topic, len(topics))}
	for i := range topics {
		c.byName[topics[i].Name], c.byID[topics[i].ID] = &topics[i], &topics[i]
	}
	return c
}

// Version returns the version that was passed to NewCatalog.
func (c *Catalog) Version() int64 { return c.version }

// All returns the topics in the order in which they were passed to NewCatalog.
func (c *Catalog) All() iter.Seq[Topic] {
	return func(yield func(Topic) bool) {
		for i := 0; c != nil && i < len(c.topics) && yield(c.topics[i]); i++ {
		}
	}
}

// ByName returns the topic with a name. A nil catalog has no topics.
func (c *Catalog) ByName(name string) (Topic, bool) {
	if c == nil || c.byName[name] == nil {
		return Topic{}, false
	}
	return *c.byName[name], true
}

// ByID returns the topic with an id. A nil catalog has no topics.
func (c *Catalog) ByID(id [16]byte) (Topic, bool) {
	if c == nil || c.byID[id] == nil {
		return Topic{}, false
	}
	return *c.byID[id], true
}
