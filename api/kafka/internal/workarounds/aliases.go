package workarounds

import (
	"hash/maphash"
	"maps"
	"sync"
	"time"
)

// franz-go takes only the node id from a lookup, and the address from its Metadata. If that address is dead, it repeats the lookup
// for 30 s, and then fails the transaction. It refreshes its Metadata at once only for an id that it does not know.
//
// It also fails if a lookup finds no coordinator just after another one has tried a dead address. So the unknown id must appear in
// the refreshed Metadata. For a moment, the gateway lists that id to this client, as an alias for its own port. A request there
// reaches the coordinator or gets NOT_COORDINATOR, and the next lookup leads to the new address.

// UnlistedID is a node id that no broker or voter has. The aliases count downwards from it.
const UnlistedID = 999_999_999

const (
	// maxRetryGap is the longest time between two lookups of a stuck client at one gateway. It backs off for up to 5 s, and asks
	// the gateways in random order.
	maxRetryGap = 20 * time.Second
	// aliasPeriod is how long Metadata lists an alias. The client may try dead addresses first.
	aliasPeriod = 2 * time.Second
)

// aliases tracks clients across their connections, because franz-go sends each lookup to another address.
type aliases struct {
	mu         sync.Mutex
	lookedUpAt map[uint64]time.Time // by the hash of the client and the key
	listed     map[origin]alias
}

// origin tells clients apart as far as kcoord can.
type origin struct {
	host     string
	clientID uint64
}

type alias struct {
	id    int32
	until time.Time
}

func newAliases() aliases {
	return aliases{lookedUpAt: map[uint64]time.Time{}, listed: map[origin]alias{}}
}

func (a *aliases) expire(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.lookedUpAt, func(_ uint64, at time.Time) bool { return now.Sub(at) > maxRetryGap })
	maps.DeleteFunc(a.listed, func(_ origin, l alias) bool { return now.After(l.until) })
}

// AliasForLookup decides RefuseLookup for franz-go, and returns the node id for the response. The client has connected from the
// host. The coordinator has got its current address at movedAt.
//
// Only a repeated lookup gets an alias, and only once for each connection and move. A lookup at a seed never does, because its
// client may be new.
func (c *Conn) AliasForLookup(now time.Time, host string, l Lookup, movedAt time.Time) (id int32, ok bool) {
	if !c.hasAny(isFranz) {
		return 0, false
	}
	a, from := &c.server.aliases, origin{host, c.client.Load()}
	type series struct {
		origin
		key       string
		isOfGroup bool
	}
	hash := maphash.Comparable(idSeed, series{from, l.Key, l.IsOfGroup})
	a.mu.Lock()
	defer a.mu.Unlock()
	previous, isKnown := a.lookedUpAt[hash]
	mayBeStale := now.Sub(movedAt) <= maxLookupGap && c.aliasedAt.Before(movedAt) && !c.hasAny(isAtSeed)
	if !mayBeStale || now.Sub(previous) > maxRetryGap || len(a.listed) >= maxHelped || !c.server.use(RefuseLookup) {
		if isKnown || len(a.lookedUpAt) < maxHelped {
			a.lookedUpAt[hash] = now
		}
		return 0, false
	}
	delete(a.lookedUpAt, hash)
	c.aliasedAt = now
	id = UnlistedID - int32(movedAt.Unix()%1000) // the client may still know the alias of an earlier move
	a.listed[from] = alias{id, now.Add(aliasPeriod)}
	return id, true
}

// AliasToList returns the alias that a Metadata response must list for a client on the host. Any goroutine may call it.
func (c *Conn) AliasToList(now time.Time, host string) (id int32, ok bool) {
	if !c.hasAny(isFranz) {
		return 0, false
	}
	a := &c.server.aliases
	a.mu.Lock()
	defer a.mu.Unlock()
	l := a.listed[origin{host, c.client.Load()}]
	return l.id, now.Before(l.until)
}
