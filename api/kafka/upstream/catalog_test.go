package upstream

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// listed returns a catalog as NAME/ID/PARTITIONS for each topic.
func listed(t *Topics) string {
	var all []string
	for topic := range t.Catalog().All() {
		all = append(all, fmt.Sprintf("%s/%d/%d", topic.Name, topic.ID[0], topic.Partitions))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func TestCatalogChangesOnlyOnProof(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 2})
		b.down = true
		v := b.open(t, Options{}).Topics()
		synctest.Wait()
		if v.Catalog() != nil {
			t.Fatal("there is a catalog before the broker has answered")
		}
		deny := func(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) bool {
			for i := range resp.Topics {
				resp.Topics[i].ErrorCode = kerr.TopicAuthorizationFailed.Code
			}
			if req.Topics == nil {
				resp.Topics = nil
			}
			return true
		}
		for _, step := range []struct {
			what   string
			change func()
			want   string
		}{
			{"up", func() { b.down = false }, "a/1/2"},
			{"grown", func() { b.topics["a"] = Topic{"a", id(1), 4} }, "a/1/4"},
			{"lagging", func() { b.topics["a"] = Topic{"a", id(1), 2} }, "a/1/4"},
			{"denied", func() { b.odd = deny }, "a/1/4"},
			{"down", func() { b.odd, b.down = nil, true }, "a/1/4"},
			{"back", func() { b.down = false }, "a/1/4"},
			{"created", func() { b.topics["b"] = Topic{"b", id(2), 1} }, "a/1/4 b/2/1"},
			{"replaced", func() { b.topics["a"] = Topic{"a", id(3), 1} }, "a/3/1 b/2/1"},
			{"deleted", func() { delete(b.topics, "a") }, "b/2/1"},
		} {
			before, listedBefore := v.Catalog(), listed(v)
			b.with(step.change)
			time.Sleep(6 * time.Minute) // fake time, longer than MaxAge
			if got := listed(v); got != step.want || got == listedBefore && v.Catalog() != before {
				t.Fatalf("%s: %q, want %q; new catalog: %t", step.what, got, step.want, v.Catalog() != before)
			}
		}
	})
}

func TestSubscriptionsUpdateCatalog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		v := b.open(t, Options{Refresh: time.Hour}).Topics()
		synctest.Wait()
		b.with(func() { b.topics["a"], b.topics["b"] = Topic{"a", id(1), 1}, Topic{"b", id(2), 1} })
		v.UpdateCatalog(t.Context(), []string{"a", "none"})
		if listed(v) != "a/1/1" {
			t.Errorf("after a subscription by name: %q", listed(v))
		}
		time.Sleep(time.Millisecond) // fake time
		v.RefreshCatalog(t.Context())
		if listed(v) != "a/1/1 b/2/1" {
			t.Errorf("after a subscription by regular expression: %q", listed(v))
		}
	})
}

func TestFirstCatalogWithLaggingBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, deleted := newFleet(3, Topic{"a", id(1), 4}, Topic{"b", id(2), 1}), &deletions{}
		f[1].topics = map[string]Topic{"a": {"a", id(1), 2}}
		v := f.open(t, deleted).Topics()
		for range 2 {
			if listed(v) != "a/1/4 b/2/1" || deleted.String() != "" {
				t.Fatalf("the catalog is %q; deleted: %q", listed(v), deleted)
			}
			time.Sleep(time.Minute) // fake time
		}
	})
}
