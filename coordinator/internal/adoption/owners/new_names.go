package owners

import (
	"context"
	"crypto/rand"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

// choiceShard is the log that stores who gets new names. Releases up to 0.8.0 never open it, but keep it in snapshots and backups.
const choiceShard = upgrade.LedgerShard - 10

// choiceKeys has the key of each kind's record. The keys do not begin with one of Kafka's record types, so indexes assign them to
// no group or transactional id.
var choiceKeys = [2]string{entity.Group: "kcoord.new.groups", entity.Txn: "kcoord.new.transactional.ids"}

// These are the values of the records. A kind without a record goes to kcoord.
const toBroker, toKcoord = "broker", "kcoord"

// NewNames decides which new groups and transactional ids stay with the broker. A name stays there if the stored choice for its
// kind says so, if it matches a pattern from the settings, or while there is an obstacle. NewNames is safe for concurrent use.
type NewNames struct {
	// WasStored is true if OpenNewNames has found a choice.
	WasStored bool

	backend  storage.Backend
	storing  sync.Mutex
	atBroker [2]atomic.Bool                   // by kind: the stored choice
	patterns [2]atomic.Pointer[regexp.Regexp] // by kind; may hold nil
	obstacle atomic.Pointer[error]
}

// OpenNewNames reads the stored choices.
func OpenNewNames(b storage.Backend) (*NewNames, error) {
	log, err := b.Open(choiceShard, func(storage.Offset, error) {})
	if err != nil {
		return nil, err
	}
	n := &NewNames{backend: b}
	err = log.Read(0, func(_ storage.Offset, r storage.Record) error {
		for kind, key := range choiceKeys {
			switch value := string(r.Value); {
			case key != string(r.Key):
			case value == toBroker, value == toKcoord:
				n.atBroker[kind].Store(value == toBroker)
				n.WasStored = true
			default:
				return fmt.Errorf("%s has the unknown value %q: start the release of kcoord that wrote it, or a newer one", key, value)
			}
		}
		return nil
	})
	return n, err
}

// Store changes the choice for some kinds in one step. The choice applies once it is durable.
func (n *NewNames) Store(closing context.Context, atBroker bool, kinds ...entity.Kind) error {
	n.storing.Lock()
	defer n.storing.Unlock()
	value, now := toKcoord, time.Now()
	if atBroker {
		value = toBroker
	}
	var records []storage.Record
	for _, kind := range kinds {
		records = append(records, storage.Record{Key: []byte(choiceKeys[kind]), Value: []byte(value), Time: now})
	}
	if err := wait.Store(closing, n.backend.Open, choiceShard, records); err != nil {
		return err
	}
	for _, kind := range kinds {
		n.atBroker[kind].Store(atBroker)
	}
	return nil
}

// IsStoredAtBroker returns the stored choice, without regard to the pattern.
func (n *NewNames) IsStoredAtBroker(kind entity.Kind) bool { return n.atBroker[kind].Load() }

// SetPatterns replaces the patterns. Either may be nil.
func (n *NewNames) SetPatterns(groups, txns *regexp.Regexp) {
	n.patterns[entity.Group].Store(groups)
	n.patterns[entity.Txn].Store(txns)
}

// SetObstacle leaves all new names to the broker, for the reason that the error gives. With nil, that ends.
func (n *NewNames) SetObstacle(err error) { n.obstacle.Store(&err) }

// Obstacle returns the latest argument of SetObstacle.
func (n *NewNames) Obstacle() error {
	if err := n.obstacle.Load(); err != nil {
		return *err
	}
	return nil
}

// HasPattern reports whether the settings leave some new names of a kind to the broker.
func (n *NewNames) HasPattern(kind entity.Kind) bool { return n.patterns[kind].Load() != nil }

// AllStay reports whether all new names of a kind stay with the broker. It tries the pattern on names that nobody would list in it.
func (n *NewNames) AllStay(kind entity.Kind) bool {
	for c := ' '; c <= '~'; c++ {
		for _, id := range []string{string(c), string(c) + rand.Text() + string(c)} {
			if !n.stays(entity.Name{Kind: kind, ID: id}) {
				return false
			}
		}
	}
	return true
}

func (n *NewNames) stays(name entity.Name) bool {
	pattern := n.patterns[name.Kind].Load()
	return n.IsStoredAtBroker(name.Kind) || n.Obstacle() != nil || pattern != nil && pattern.MatchString(name.ID)
}
