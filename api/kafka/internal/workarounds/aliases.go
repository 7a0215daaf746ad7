package workarounds

import (
	"hash/maphash"
	"maps"
	"sync"
	"time"
)

// If a broker has a new address, kcoord answers franz-go's repeated FindCoordinator request (a lookup) with an alias: a made-up
// node id. The reason is that franz-go takes only the node id from the response, and the address from its cached Metadata. If
// that address is dead, it repeats the lookup for 30 s, and then fails the transaction. Only an unknown node id makes it refresh
// its Metadata at once.
//
// The alias is the same at all gateways, and leads to the leader's own port. That port connects to the broker if the client names
// the alias in ApiVersions. An older franz-go may get NOT_COORDINATOR there, and its next lookup leads to the new address.
//
// The refreshed Metadata should list the alias, because franz-go also fails if a lookup finds no coordinator just after another
// lookup has tried a dead address. But a gateway lists the alias only to a client that has just looked up that broker there. If
// gateways listed it to all clients, admin tools would show one more broker for minutes after each restart of a gateway. The
// client sends lookups and Metadata to random gateways, so it may miss the alias and still fail.

// UnlistedID is a node id that no Metadata response has.
const UnlistedID = 999_999_999

// maxRetryGap is the longest time between two FindCoordinator requests that a stuck client sends to the same gateway. The client
// backs off for up to 5 s after each request, and asks the gateways in random order.
const maxRetryGap = 20 * time.Second

// recentLookups remembers the recent FindCoordinator requests of each client. It spans connections, because franz-go sends each
// of these requests to a different address.
type recentLookups struct {
	mu sync.Mutex
	at map[uint64]time.Time // by the result of Conn.hash
}

func (r *recentLookups) note(now time.Time, hash uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, isKnown := r.at[hash]; isKnown || len(r.at) < maxHelped {
		r.at[hash] = now
	}
}

func (r *recentLookups) has(now time.Time, hash uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return now.Sub(r.at[hash]) <= maxRetryGap
}

func (r *recentLookups) forget(hash uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.at, hash)
}

func (r *recentLookups) expire(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.at, func(_ uint64, at time.Time) bool { return now.Sub(at) > maxRetryGap })
}

// hash identifies a coordinator lookup together with the client that has sent it. Clients with the same host and client id count
// as one.
func (c *Conn) hash(host string, l Lookup) uint64 {
	type clientLookup struct {
		host   string
		client uint64
		lookup Lookup
	}
	return maphash.Comparable(idSeed, clientLookup{host, c.client.Load(), l})
}

// ShouldNameAlias reports whether to answer franz-go's FindCoordinator request (a lookup) with an alias, which is a made-up node
// id. This is the workaround RefuseLookup. host is the client's host, and movedAt is when the coordinator's address last changed.
//
// Only a repeated lookup gets an alias. A connection gets at most one alias after each change of the address. A lookup at a
// bootstrap address never gets one, because its client may be new.
func (c *Conn) ShouldNameAlias(now time.Time, host string, l Lookup, movedAt time.Time) bool {
	if !c.hasAny(isFranz) {
		return false
	}
	recent, ofKey := &c.server.lookups, c.hash(host, Lookup{Key: l.Key, Node: -1, IsOfGroup: l.IsOfGroup})
	recent.note(now, c.hash(host, Lookup{Node: l.Node}))
	mayBeStale := now.Sub(movedAt) <= maxLookupGap && c.aliasedAt.Before(movedAt) && !c.hasAny(isAtSeed)
	if !mayBeStale || !recent.has(now, ofKey) || !c.server.use(RefuseLookup) {
		recent.note(now, ofKey)
		return false
	}
	recent.forget(ofKey)
	c.aliasedAt = now
	return true
}

// ShouldListAlias reports whether a Metadata response must list a broker's alias, which is a made-up node id for franz-go.
// movedAt is when the broker's address last changed. Any goroutine may call it.
func (c *Conn) ShouldListAlias(now time.Time, host string, broker int32, movedAt time.Time) bool {
	return c.hasAny(isFranz) && now.Sub(movedAt) <= maxLookupGap+maxRetryGap && c.server.off != RefuseLookup &&
		c.server.lookups.has(now, c.hash(host, Lookup{Node: broker}))
}
