package upstream

import (
	"context"
	"errors"
	"fmt"
	"time"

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
		mayBeDeleted := (err == nil || ctx.Err() != nil || errors.Is(err, errDisputed)) && t.hasJustVanished(name)
		if !mayBeDeleted && !errors.Is(err, errDeleting) && t.deletingAmong(names).names == nil {
			break
		}
		if wait.Sleep(ctx, fastRefresh) != nil {
			return [16]byte{}, errDeleting
		}
	}
	return t.ID(name), nil
}

// vanishedWait is how long AskID waits after a topic has vanished. It waits for proof that the topic was deleted, or for a new
// topic with the same name.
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

// Confirm implements coordinator.Topics.
func (t *Topics) Confirm(ctx context.Context, ids map[string][16]byte) (map[string][16]byte, error) {
	l := t.b.link()
	defer l.close()
	resp, err := l.metadata(ctx, []string{}, nil)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return t.b.agreed(ctx, resp.Brokers, ids)
}

// IsMissing implements coordinator.Topics.
func (t *Topics) IsMissing(name string) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.missing[name] != nil || t.deleting[name] > 0
}

// Expect implements coordinator.Topics.
func (t *Topics) Expect(name string, id [16]byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byName[name] == nil && t.missing[name] == nil {
		t.missing[name] = &missingTopic{topic: &Topic{Name: name, ID: id}}
	}
}
