package upstream

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/wait"
)

// ClusterID implements coordinator.Topics.
func (t *Topics) ClusterID() string {
	c, _ := t.b.Cluster()
	return c.ID
}

// ID implements coordinator.Topics.
func (t *Topics) ID(name string) (id [16]byte) {
	if topic := t.Asked(name); topic != nil {
		id = topic.ID
	}
	return id
}

// AskID implements coordinator.Topics.
func (t *Topics) AskID(ctx context.Context, name string) ([16]byte, error) {
	names := []string{name}
	for t.Find([]byte(name)) == nil && t.b.Down() == nil {
		err := t.Ask(ctx, names, nil)
		mayBeDeleted := (err == nil || ctx.Err() != nil || isUnconfirmed(err, names)) && t.hasJustVanished(name)
		if !mayBeDeleted && !errors.Is(err, errDeleting) && t.deletingAmong(names).names == nil {
			break
		}
		if wait.Sleep(ctx, fastRefresh) != nil {
			return [16]byte{}, errDeleting
		}
	}
	return t.ID(name), nil
}

// vanishedWait is how long AskID waits for the proof that a topic was deleted, or for a new topic of its name.
const vanishedWait = 5 * time.Second

func (t *Topics) hasJustVanished(name string) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	m := t.missing[name]
	return m != nil && time.Since(m.since) < vanishedWait
}

// IDs implements coordinator.Topics. It waits for the first refresh.
func (t *Topics) IDs(ctx context.Context) (map[string][16]byte, error) {
	if err := t.b.awaitCluster(ctx); err != nil {
		return nil, err
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	ids := make(map[string][16]byte, len(t.byID))
	for id, topic := range t.byID {
		ids[topic.Name] = id
	}
	return ids, nil
}

// Confirm implements coordinator.Topics. A majority of the live brokers must answer, and all answers must show the id.
// It does not require all brokers, because a live broker cannot be reached while its sidecar is down.
func (t *Topics) Confirm(ctx context.Context, ids map[string][16]byte) (map[string][16]byte, error) {
	var names []string // all topics
	if len(ids) <= maxNamed {
		names = slices.Sorted(maps.Keys(ids))
	}
	confirmed := maps.Clone(ids)
	ask := func(l *link) (*kmsg.MetadataResponse, error) {
		defer l.close()
		resp, err := l.metadata(ctx, names, nil)
		if err != nil {
			return nil, err
		}
		found, _ := parseTopics(resp, &unknownTopics{})
		shown := map[string][16]byte{}
		for _, topic := range found {
			shown[topic.Name] = topic.ID
		}
		maps.DeleteFunc(confirmed, func(name string, id [16]byte) bool { return shown[name] != id })
		return resp, nil
	}
	first, err := ask(t.b.link())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if len(first.Brokers) == 1 {
		return confirmed, nil
	}
	answers := 0
	for _, br := range first.Brokers {
		addr := hostPort(br.Host, br.Port)
		if local := t.b.localAddr.Load(); local != nil && *local == addr {
			answers++ // the first answer came from this broker
		} else if _, err := ask(t.b.linkTo(addr)); err == nil {
			answers++
		}
	}
	if 2*answers <= len(first.Brokers) {
		return nil, fmt.Errorf("%w: only %d of %d brokers answer", ErrUnavailable, answers, len(first.Brokers))
	}
	return confirmed, nil
}
