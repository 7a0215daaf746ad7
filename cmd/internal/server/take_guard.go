package server

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/brokersettings"
	"github.com/kcoord/kcoord/cmd/internal/sidecars"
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
	values, errs := l.recent.of(brokers)
	for i, broker := range brokers {
		f.Settings[broker] = values[i]
		switch {
		case brokersettings.IsRefusal(errs[i]):
			f.HidesSettings = true
		case errs[i] != nil:
			f.Unanswered[broker] = errs[i]
		}
	}
	return &f
}

// settingsFreshness is shorter than the restart of a broker.
const settingsFreshness = time.Second

// recentSettings lets the names of a take share the brokers' answers.
type recentSettings struct {
	ask func(brokers []int32) ([]map[string]string, []error)

	mu         sync.Mutex
	brokers    []int32
	values     []map[string]string
	errs       []error
	answeredAt time.Time
}

func (r *recentSettings) of(brokers []int32) ([]map[string]string, []error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(brokers) > 0 && (time.Since(r.answeredAt) >= settingsFreshness || !slices.Equal(brokers, r.brokers)) {
		r.values, r.errs = r.ask(brokers)
		r.brokers, r.answeredAt = brokers, time.Now()
	}
	return r.values, r.errs
}
