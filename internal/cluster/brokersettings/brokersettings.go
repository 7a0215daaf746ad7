// Package brokersettings polls the brokers for the settings that exist both in Kafka and in kcoord. Package config decides which
// of the brokers' values apply. [Running] has all settings of one broker with their sources, and predicts the effect of a change.
//
// Each node of a quorum asks all brokers itself, even while it is a follower. So the nodes agree on the values without storing
// them, and a new leader knows the values before it serves its first request.
package brokersettings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	interval   = 10 * time.Second
	firstRetry = 100 * time.Millisecond
	// refusalPause is the time until the next request after a broker has refused to show its settings. It is long, because
	// brokers log each denied request.
	refusalPause = 5 * time.Minute
	timeout      = 5 * time.Second
	// keepAbsent is how long a broker's settings still apply after the broker has left the cluster. This delay keeps the restart
	// of a broker from changing kcoord's limits.
	keepAbsent = time.Hour
)

// Known has the last known settings of all brokers. Its maps are shared, and must not be changed.
type Known struct {
	Values    map[int32]map[string]string // by node id and name
	IsPending bool                        // a live broker has not answered yet
	IsRefused bool                        // a broker does not show its settings to kcoord's account

	OffsetsBatchBytes int // max.message.bytes of __consumer_offsets; 0: unknown
}

// Watcher reads the settings of all brokers.
type Watcher struct {
	log     zerolog.Logger
	names   []string
	wake    chan struct{}
	updates chan Known
	latest  atomic.Pointer[Known]

	// Only Run uses these fields.
	cache       cluster.SettingsCache
	known       Known
	listed      map[int32]time.Time // when Metadata last contained each broker
	refusing    map[int32]bool      // the brokers whose latest answer was a refusal
	hasWarned   bool                // the warning about brokers that have not answered was logged
	wasRefused  bool
	topicMaxAge time.Duration // how long to reuse the answer about __consumer_offsets; 0 unless it was a refusal
}

// New returns a Watcher for the settings with these names. Call Run to start it.
func New(log zerolog.Logger, names ...string) *Watcher {
	return &Watcher{
		log: log, names: names, wake: make(chan struct{}, 1), updates: make(chan Known, 1),
		known: Known{IsPending: true}, listed: map[int32]time.Time{}, refusing: map[int32]bool{},
	}
}

// Updates returns a channel with the latest known settings. The Watcher sends them after its first attempt to read them, and
// after each change.
func (w *Watcher) Updates() <-chan Known { return w.updates }

// Latest returns the values of the latest update.
func (w *Watcher) Latest() Known {
	if known := w.latest.Load(); known != nil {
		return *known
	}
	return Known{IsPending: true}
}

// Wake makes the Watcher ask again now. It does not wait.
func (w *Watcher) Wake() { wait.Signal(w.wake) }

// Run polls the brokers for their settings until ctx ends.
func (w *Watcher) Run(ctx context.Context, s cluster.Sender) {
	for isFirst, retry := true, firstRetry; ; isFirst = false {
		before := w.known
		refusal, err := w.askAll(ctx, s)
		if ctx.Err() != nil {
			return
		}
		if isFirst || !reflect.DeepEqual(before, w.known) {
			select {
			case <-w.updates: // replace values that nobody has read yet
			default:
			}
			w.latest.Store(new(w.known))
			w.updates <- w.known
		}
		w.report(refusal, err, retry == interval)
		pause := interval
		switch {
		case refusal != nil && !w.known.IsPending:
			pause, retry = refusalPause, firstRetry
		case err != nil:
			pause, retry = retry, min(2*retry, interval)
		default:
			retry = firstRetry
		}
		select {
		case <-time.After(pause):
		case <-w.wake:
			retry, w.topicMaxAge = firstRetry, 0
		case <-ctx.Done():
			return
		}
	}
}

// report warns once if the brokers do not show their settings, and logs when they do again.
func (w *Watcher) report(refusal, err error, isLasting bool) {
	switch {
	case refusal != nil && !w.wasRefused:
		w.wasRefused = true
		w.log.Warn().Err(refusal).Msg("kcoord cannot tell whether its limits are stricter than the brokers': " +
			"grant its account DescribeConfigs on the cluster, or pass the broker's server.properties with --properties")
	case w.known.IsPending && isLasting && !w.hasWarned:
		w.hasWarned = true
		w.log.Warn().Err(err).Msg("not all brokers have reported their settings yet; until then, offsets and transactional ids expire only by the retention times that are set in kcoord")
	case !w.known.IsRefused && err == nil && (w.wasRefused || w.hasWarned):
		w.wasRefused, w.hasWarned = false, false
		w.log.Info().Msg("all brokers have reported their settings")
	}
}

// askAll asks all live brokers at once. If a broker fails or refuses, the Watcher keeps its earlier values. It remembers a
// broker's refusal until that broker returns its settings.
func (w *Watcher) askAll(ctx context.Context, s cluster.Sender) (refusal, err error) {
	nodes, err := cluster.LiveBrokers(ctx, cluster.Broker(s, cluster.AnyBroker).WithTimeout(timeout))
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answers := w.cache.OfBrokers(limited, s, nodes, 0, w.names...)
	all, isComplete := map[int32]map[string]string{}, true
	maps.Copy(all, w.known.Values) // the receiver of an update still uses the old map
	for i, node := range nodes {
		w.listed[node] = time.Now()
		switch answer := answers[i]; {
		case answer.Err == nil:
			all[node] = answer.Values
			delete(w.refusing, node)
		case answer.IsRefused:
			w.refusing[node] = true
			refusal = cmp.Or(refusal, fmt.Errorf("broker %d: %w", node, answer.Err))
		default:
			err = cmp.Or(err, fmt.Errorf("broker %d: %w", node, answer.Err))
			isComplete = isComplete && (all[node] != nil || w.refusing[node])
		}
	}
	for node, at := range w.listed {
		if time.Since(at) > keepAbsent {
			delete(all, node)
			delete(w.listed, node)
			delete(w.refusing, node)
		}
	}
	w.known.Values, w.known.IsPending, w.known.IsRefused = all, !isComplete, len(w.refusing) > 0
	answered := slices.IndexFunc(answers, func(a cluster.KnownSettings) bool { return a.Err == nil || a.IsRefused })
	if answered >= 0 {
		err = cmp.Or(err, w.askOffsetsTopic(ctx, s, nodes[answered]))
	}
	return refusal, err
}

// askOffsetsTopic reads the setting max.message.bytes of __consumer_offsets. After a failure or a refusal, the earlier value
// stays.
func (w *Watcher) askOffsetsTopic(ctx context.Context, s cluster.Sender, node int32) error {
	const key = "max.message.bytes"
	topic := entity.Topic(entity.Group)
	answer := w.cache.OfTopics(ctx, cluster.Broker(s, node).WithTimeout(timeout), []string{topic}, w.topicMaxAge, key)[topic]
	w.known.OffsetsBatchBytes, _ = strconv.Atoi(answer.Values[key]) // 0 if it is missing
	w.topicMaxAge = 0
	switch {
	case answer.IsRefused:
		w.topicMaxAge = refusalPause
	case answer.Err != nil && !errors.Is(answer.Err, kerr.UnknownTopicOrPartition):
		return fmt.Errorf("broker %d: %w", node, answer.Err)
	}
	return nil
}
