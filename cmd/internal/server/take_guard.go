package server

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/sidecars"
)

// checkVerification is coordinator.Options.CheckVerification.
func (l *layout) checkVerification() (isKcoords bool, err error) {
	f := l.forTake()
	if f == nil {
		return false, nil
	}
	if err = f.CheckVerification(); err != nil && !l.hasDataBrokers.Load() && len(f.Unanswered) == 0 {
		return false, nil
	}
	return err == nil, err
}

// checkOffsetsReplicas is coordinator.Options.CheckOffsetsReplicas.
func (s *server) checkOffsetsReplicas() error {
	if !s.isSidecar() {
		return nil
	}
	f := s.layout.forTake()
	if f == nil {
		return errors.New("kcoord does not know the cluster's brokers yet: repeat the command")
	}
	return f.CheckGroups()
}

// forTake is like current, but asks the live brokers that have a sidecar for their settings. Those of the layout may be from
// before a broker's restart.
func (l *layout) forTake() *sidecars.Facts {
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
		delete(f.Settings, broker) // a take does not trust the last known values of a live broker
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
	// settingsFreshness is how long the names of a take share the brokers' answers. No broker restarts in this time.
	settingsFreshness = time.Second
	settingsTimeout   = 5 * time.Second
)

// newAskSettings returns a function that reads the listeners of some brokers.
func newAskSettings(ctx context.Context, s cluster.Sender) func(brokers []int32) []cluster.KnownSettings {
	cache := &cluster.SettingsCache{RetryAfter: settingsFreshness}
	return func(brokers []int32) []cluster.KnownSettings {
		ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
		defer cancel()
		return cache.OfBrokers(ctx, s, brokers, settingsFreshness, sidecars.Keys...)
	}
}
