package sidecars

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
)

// CheckVerification checks the cluster before kcoord takes over a transactional id. It returns true if the brokers' requests to
// verify transactions reach kcoord.
//
// False without an error means that kcoord can verify in the brokers' place, because all records pass through it. The caller must
// then confirm that no broker verifies.
func (l *Layout) CheckVerification() (isKcoords bool, err error) {
	f := l.forTake()
	if f == nil {
		return false, errNoFacts
	}
	if err := f.checkSharedPorts(); err != nil {
		return false, err
	}
	if err = f.CheckVerification(); err == nil || l.hasDataBrokers.Load() || len(f.Unanswered) > 0 {
		return err == nil, err
	}
	if broker, exists := f.verifier(); exists {
		return false, fmt.Errorf("broker %d would refuse the records of kcoord's transactions, because %w", broker, err)
	}
	return false, nil
}

var errNoFacts = errors.New("kcoord does not know the cluster's brokers yet: repeat the command")

// CheckOffsetsReplicas checks the cluster before kcoord takes over a group. It fails if the brokers could direct the group's
// clients to a coordinator that bypasses kcoord.
func (l *Layout) CheckOffsetsReplicas() error {
	f := l.forTake()
	if f == nil {
		return errNoFacts
	}
	return f.CheckGroups()
}

// forTake returns the facts that are checked before kcoord takes over a group or transactional id. Unlike current, it asks each
// live broker with a sidecar for its settings, because the cached ones may date from before a restart of the broker.
func (l *Layout) forTake() *Facts {
	current := l.current()
	if current == nil {
		return nil
	}
	f := *current
	f.Settings, f.Unanswered = map[int32]map[string]string{}, map[int32]error{}
	maps.Copy(f.Settings, current.Settings)
	brokers := slices.DeleteFunc(slices.Clone(f.Live), func(broker int32) bool { _, exists := f.Sidecars[broker]; return !exists })
	for i, answer := range l.askSettings(brokers) {
		broker := brokers[i]
		delete(f.Settings, broker) // a takeover must not rely on a live broker's cached settings
		switch {
		case answer.Err == nil:
			f.Settings[broker] = answer.Values
		case answer.IsRefused:
			f.HidesSettings = true
		default:
			f.Unanswered[broker] = answer.Err
		}
	}
	return &f
}

const (
	// settingsFreshness is how long the brokers' settings are reused while kcoord takes over many groups or transactional ids. It
	// is too short for a broker to restart with other settings.
	settingsFreshness = time.Second
	settingsTimeout   = 5 * time.Second
)

// newAskSettings returns a function that reads the listeners of some brokers.
func newAskSettings(ctx context.Context, s cluster.Sender) func(brokers []int32) []cluster.KnownSettings {
	cache := &cluster.SettingsCache{RetryAfter: settingsFreshness}
	return func(brokers []int32) []cluster.KnownSettings {
		ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
		defer cancel()
		return cache.OfBrokers(ctx, s, brokers, settingsFreshness, Keys...)
	}
}
