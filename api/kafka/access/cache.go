package access

import (
	"strings"
	"time"
)

const (
	// maxCacheBytes limits the memory of a Cache. It is enough for a consumer of about 4,000 topics.
	maxCacheBytes = 512 << 10
	// entryBytes estimates the memory of an entry without its name.
	entryBytes = 96
)

// Cache remembers the broker's decisions for one connection. The zero value is empty. Only one goroutine may use it.
type Cache struct {
	decisions map[question]decision // one map for all rights, because each separate map would cost 500 bytes
	bytes     int
}

type question struct {
	right Right
	name  string
}

type decision struct {
	asked     time.Time
	isAllowed bool
}

// Freshness selects the cached decisions that are still valid.
type Freshness struct {
	Now               time.Time
	AllowFor, DenyFor time.Duration
}

// Allows reports whether the cache contains a valid permission. It neither allocates nor asks the broker.
func (c *Cache) Allows(f Freshness, r Right, name string) bool {
	d := c.decisions[question{r, name}]
	return d.isAllowed && f.Now.Sub(d.asked) < f.AllowFor
}

func (c *Cache) denies(f Freshness, r Right, name string) bool {
	d, ok := c.decisions[question{r, name}]
	return ok && !d.isAllowed && f.Now.Sub(d.asked) < f.DenyFor
}

// Denied returns the names on which the client lacks a right. If the cache has no valid decision for some names, Denied asks the
// broker about them. If that fails, it returns them as denied, together with the error.
func (c *Cache) Denied(b Broker, f Freshness, r Right, names []string) (map[string]bool, error) {
	denied := map[string]bool{}
	var unknown []string
	for _, name := range names {
		if denied[name] || c.Allows(f, r, name) {
			continue
		}
		denied[name] = true
		if !c.denies(f, r, name) {
			unknown = append(unknown, name)
		}
	}
	if unknown == nil {
		return denied, nil
	}
	allowed, err := decide(b, r, unknown)
	if err != nil {
		return denied, err
	}
	for _, name := range unknown {
		c.store(r, name, decision{f.Now, allowed[name]})
		if allowed[name] {
			delete(denied, name)
		}
	}
	return denied, nil
}

// store adds a decision. It resets a full cache, because deleting entries would not shrink its map.
func (c *Cache) store(r Right, name string, d decision) {
	if _, ok := c.decisions[question{r, name}]; !ok {
		size := entryBytes + len(name)
		if size > maxCacheBytes {
			return
		}
		if c.bytes+size > maxCacheBytes {
			*c = Cache{}
		}
		c.bytes += size
	}
	if c.decisions == nil {
		c.decisions = map[question]decision{}
	}
	c.decisions[question{r, strings.Clone(name)}] = d // the name may point into a request
}
