package cluster

import (
	"context"
	"slices"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/entity"
)

const (
	// namesForTrust is the number of names in a row for which FindCoordinator must agree with the hash.
	namesForTrust = 500
	// hiddenPause is the time until a Router asks again for a topic that it could not see. Brokers log each refusal.
	hiddenPause = 10 * time.Minute
)

// Router finds the coordinators of many names at less cost than Client.Locate.
//
// For each name in a FindCoordinator, Kafka builds the metadata of its whole internal topic, hashes the name to a partition,
// and returns the leader. A Router gets this metadata from the same witnesses once for all names, and hashes them itself.
// It does so only if all witnesses show the same leaders, and FindCoordinator has agreed with the hash since these leaders
// were elected. A broker that is not Kafka, or whose topic has got more partitions, may place its names differently.
type Router struct {
	client *Client
	kind   entity.Kind

	leaders     []leadership // by partition, from the latest view
	agreed      atomic.Int64 // see namesForTrust
	hiddenUntil time.Time
}

type leadership struct{ node, epoch int32 }

// NewRouter returns a router for the names of one kind.
func NewRouter(c *Client, kind entity.Kind) *Router { return &Router{client: c, kind: kind} }

// Locate is like Client.Locate, but its result may lack the addresses and the errors for missing rights. Only one call may
// run at a time.
func (r *Router) Locate(ctx context.Context, ids []string) ([]kmsg.FindCoordinatorResponseCoordinator, error) {
	isTrusted := r.agreed.Load() >= namesForTrust
	if (len(ids) == 1 && !isTrusted) || time.Now().Before(r.hiddenUntil) { // with rare names, the comparison would not pay
		return r.client.Locate(ctx, r.kind, ids)
	}
	first, err := r.client.viewAt(ctx, AnyBroker, entity.Topic(r.kind))
	if err != nil {
		return r.client.Locate(ctx, r.kind, ids)
	}
	r.observe(first)
	hashed := r.byHash(ids)
	if hashed != nil && r.agreed.Load() >= namesForTrust && r.isUnanimous(ctx, first) {
		return hashed, nil
	}
	found, err := r.client.Locate(ctx, r.kind, ids)
	if err == nil && slices.EqualFunc(found, hashed, isSameCoordinator) {
		r.agreed.Add(int64(len(ids)))
	} else {
		r.Distrust()
	}
	return found, err
}

// Distrust returns to FindCoordinator until that has agreed with the hash again. Call it if a coordinator refuses a name.
// It may run at the same time as Locate.
func (r *Router) Distrust() { r.agreed.Store(0) }

func (r *Router) observe(v view) {
	if v.err() != nil {
		r.hiddenUntil = time.Now().Add(hiddenPause)
	}
	if leaders := v.leaders(); !slices.Equal(leaders, r.leaders) {
		r.leaders = leaders
		r.Distrust()
	}
}

// byHash returns nil unless it finds a coordinator for each name.
func (r *Router) byHash(ids []string) coordinators {
	if len(r.leaders) == 0 {
		return nil
	}
	found := make(coordinators, len(ids))
	for i, id := range ids {
		if !utf8.ValidString(id) { // Java may replace the invalid bytes in another way
			return nil
		}
		found[i].Key, found[i].NodeID = id, r.leaders[entity.Partition(id, len(r.leaders))].node
	}
	return found
}

// isUnanimous reports whether all witnesses show the leaders of the first view.
func (r *Router) isUnanimous(ctx context.Context, first view) bool {
	if len(first.brokers) == 1 {
		return true
	}
	views, err := poll(ctx, r.client, first.witnesses(nil), lenient, func(ctx context.Context, node int32) (view, error) {
		return r.client.viewAt(ctx, node, entity.Topic(r.kind))
	})
	return err == nil && !slices.ContainsFunc(views, func(v view) bool { return !slices.Equal(v.leaders(), r.leaders) })
}

// leaders returns the leader of each partition. It returns nil unless all of them are live.
func (v view) leaders() []leadership {
	all, live := make([]leadership, len(v.topic.Partitions)), v.live()
	for _, p := range v.topic.Partitions {
		if p.Partition < 0 || int(p.Partition) >= len(all) || !slices.Contains(live, p.Leader) {
			return nil
		}
		all[p.Partition] = leadership{p.Leader, p.LeaderEpoch}
	}
	return all
}

func isSameCoordinator(a, b kmsg.FindCoordinatorResponseCoordinator) bool {
	return a.ErrorCode == b.ErrorCode && a.NodeID == b.NodeID
}
