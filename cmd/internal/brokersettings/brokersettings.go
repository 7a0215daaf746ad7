// Package brokersettings keeps reading the settings that the brokers share with kcoord. Package config decides which
// of their values apply.
//
// Each node of a quorum asks all brokers itself, also as a follower. So the nodes agree without storing anything, and a
// new leader has the values before its first request.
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
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/sidecars"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	interval   = 10 * time.Second
	firstRetry = 100 * time.Millisecond
	// refusalPause replaces the interval after a refusal, because brokers log each denied request.
	refusalPause = 5 * time.Minute
	timeout      = 5 * time.Second
	// keepAbsent is how long the values of a broker count after it has left the cluster. So a restart changes no limit.
	keepAbsent = time.Hour
)

// Watcher reads the settings of all brokers.
type Watcher struct {
	log     zerolog.Logger
	wake    chan struct{}
	updates chan config.Brokers

	// Only Run uses these fields.
	known          config.Brokers
	listed         map[int32]time.Time // when Metadata last contained each broker
	hasWarned      bool                // of brokers that have not answered
	wasRefused     bool
	topicRefusedAt time.Time
}

// New returns a Watcher that has not asked yet.
func New(log zerolog.Logger) *Watcher {
	return &Watcher{
		log: log, wake: make(chan struct{}, 1), updates: make(chan config.Brokers, 1),
		known: config.Brokers{IsPending: true}, listed: map[int32]time.Time{},
	}
}

// Updates returns a channel with the latest values. It gets one after the first attempt, and one after each change.
func (w *Watcher) Updates() <-chan config.Brokers { return w.updates }

// Wake makes the Watcher ask again now. It does not wait.
func (w *Watcher) Wake() { wait.Signal(w.wake) }

// Run asks the brokers until ctx ends.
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
			retry, w.topicRefusedAt = firstRetry, time.Time{}
		case <-ctx.Done():
			return
		}
	}
}

// report logs when kcoord cannot tell the brokers' values, and when it can again.
func (w *Watcher) report(refusal, err error, isLasting bool) {
	switch {
	case refusal != nil && !w.wasRefused:
		w.wasRefused = true
		w.log.Warn().Err(refusal).Msg("kcoord cannot tell whether its limits and retention times are stricter than the brokers': " +
			"grant its account DescribeConfigs on the cluster, or pass the broker's server.properties with --properties")
	case w.known.IsPending && isLasting && !w.hasWarned:
		w.hasWarned = true
		w.log.Warn().Err(err).Msg("not all brokers have reported their settings yet; until then, offsets and transactional ids expire only by the retention times that are set in kcoord")
	case refusal == nil && err == nil && (w.wasRefused || w.hasWarned):
		w.wasRefused, w.hasWarned = false, false
		w.log.Info().Msg("all brokers have reported their settings")
	}
}

// askAll asks all live brokers at once. A broker that fails or refuses keeps its earlier values. A refusal counts as an
// answer, because otherwise nothing would ever expire.
func (w *Watcher) askAll(ctx context.Context, s cluster.Sender) (refusal, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	resp, err := req.RequestWith(ctx, cluster.Broker(s, cluster.AnyBroker).WithTimeout(timeout))
	if err != nil {
		return nil, err
	}
	if len(resp.Brokers) == 0 {
		return nil, errors.New("the Metadata response contains no brokers")
	}
	var nodes []int32
	for _, b := range resp.Brokers {
		nodes = append(nodes, b.NodeID)
	}
	values, errs := Ask(ctx, s, nodes)
	all, isComplete := map[int32]map[string]string{}, true
	maps.Copy(all, w.known.Values) // the receiver of an update still uses the old map
	for i, node := range nodes {
		w.listed[node] = time.Now()
		switch {
		case errs[i] == nil:
			all[node] = values[i]
		case IsRefusal(errs[i]):
			refusal = cmp.Or(refusal, fmt.Errorf("broker %d: %w", node, errs[i]))
		default:
			err, isComplete = cmp.Or(err, fmt.Errorf("broker %d: %w", node, errs[i])), isComplete && all[node] != nil
		}
	}
	for node, at := range w.listed {
		if time.Since(at) > keepAbsent {
			delete(all, node)
			delete(w.listed, node)
		}
	}
	w.known.Values, w.known.IsPending, w.known.IsRefused = all, w.known.IsPending && !isComplete, refusal != nil
	answered := slices.IndexFunc(errs, func(err error) bool { return err == nil || IsRefusal(err) })
	if answered >= 0 {
		err = cmp.Or(err, w.askOffsetsTopic(ctx, s, nodes[answered]))
	}
	return refusal, err
}

// askOffsetsTopic reads the limit of __consumer_offsets. After a failure or a refusal, the earlier value stays.
func (w *Watcher) askOffsetsTopic(ctx context.Context, s cluster.Sender, node int32) error {
	const key = "max.message.bytes"
	if time.Since(w.topicRefusedAt) < refusalPause {
		return nil
	}
	values, err := describe(ctx, s, node, kmsg.DescribeConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: entity.Topic(entity.Group), ConfigNames: []string{key},
	})
	switch {
	case err == nil:
		w.known.OffsetsBatchBytes, _ = strconv.Atoi(values[key]) // 0 if it is missing
	case IsRefusal(err):
		w.topicRefusedAt = time.Now()
	case !errors.Is(err, kerr.UnknownTopicOrPartition):
		return fmt.Errorf("broker %d: %w", node, err)
	}
	return nil
}

// IsRefusal reports whether the broker would give the same error again.
func IsRefusal(err error) bool {
	if e, is := errors.AsType[*kerr.Error](err); is {
		_, isResponse := errors.AsType[responseError](err) // a failed login has a Kafka error, too
		return isResponse && !e.Retriable && e != kerr.UnknownServerError
	}
	return errors.Is(err, cluster.ErrUnsupported)
}

// responseError is the error code in a response to DescribeConfigs.
type responseError struct{ error }

func (e responseError) Unwrap() error { return e.error }

// Ask asks some brokers at once. The results have the order of nodes.
func Ask(ctx context.Context, s cluster.Sender, nodes []int32) ([]map[string]string, []error) {
	values, errs := make([]map[string]string, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { values[i], errs[i] = ask(ctx, s, node) })
	}
	asking.Wait()
	return values, errs
}

func ask(ctx context.Context, s cluster.Sender, node int32) (map[string]string, error) {
	return describe(ctx, s, node, kmsg.DescribeConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(node)),
		ConfigNames: slices.Concat(config.SharedKeys(), sidecars.Keys, []string{config.BatchBytesKey}),
	})
}

func describe(ctx context.Context, s cluster.Sender, node int32, resource kmsg.DescribeConfigsRequestResource) (map[string]string, error) {
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{resource}}
	resp, err := req.RequestWith(ctx, cluster.Broker(s, node).WithTimeout(timeout))
	if err != nil {
		return nil, err
	}
	resources := resp.Resources
	if len(resources) != 1 {
		return nil, errors.New("the DescribeConfigs response is incomplete")
	}
	if err := kerr.ErrorForCode(resources[0].ErrorCode); err != nil {
		return nil, responseError{err}
	}
	values := map[string]string{}
	for _, c := range resources[0].Configs {
		if c.Value != nil {
			values[c.Name] = *c.Value
		}
	}
	return values, nil
}
