package coordinator

import (
	"sync"

	"github.com/rs/zerolog"
)

// unreadableLog logs each unreadable record once, although it is read again whenever its entity is loaded.
type unreadableLog struct {
	log    zerolog.Logger
	entity string // "group" or "transactional id"

	mu     sync.Mutex
	logged map[string]map[string]bool // the logged records, by id and then by record key
}

// add logs an unreadable record, unless it has logged that record before.
func (u *unreadableLog) add(id string, key []byte, problem error) {
	u.mu.Lock()
	if u.logged == nil {
		u.logged = map[string]map[string]bool{}
	}
	if u.logged[id] == nil {
		u.logged[id] = map[string]bool{}
	}
	logged := u.logged[id][string(key)]
	u.logged[id][string(key)] = true
	u.mu.Unlock()
	if !logged {
		u.log.Error().Str(u.entity, id).Hex("key", key).Err(problem).
			Msgf("a record cannot be read; its %s is quarantined, and all others are served", u.entity)
	}
}
