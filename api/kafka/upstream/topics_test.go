package upstream

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func id(n byte) (id [16]byte) { id[0] = n; return id }

func TestFindAndAsk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 2})
		up := b.open(t, Options{Refresh: time.Second})
		<-up.Ready()
		v := up.Topics()
		if a := v.Find([]byte("a")); a == nil || a.ID != id(1) || !a.Has(1) || a.Has(2) || a.Has(-1) || v.FindID(id(1)) != a {
			t.Fatalf("a is %+v", a)
		}
		if c, ok := up.Cluster(); !ok || c != (Cluster{"c", 4}) {
			t.Fatalf("cluster %+v", c)
		}
		b.with(func() { b.topics["b"], b.topics["c"] = Topic{"b", id(2), 1}, Topic{"c", id(3), 1} })
		if v.Find([]byte("b")) != nil {
			t.Fatal("b is known before the question")
		}
		if err := v.Ask(context.Background(), []string{"b", "none"}, [][16]byte{id(3), id(9), {}}); err != nil {
			t.Fatal(err)
		}
		if v.Asked("b") == nil || v.AskedID(id(3)) == nil || v.Asked("none") != nil || v.FindID(id(9)) != nil || v.FindID([16]byte{}) != nil {
			t.Fatal("the view does not match the answer")
		}
		b.with(func() { b.topics["a"] = Topic{"a", id(1), 5} })
		time.Sleep(1100 * time.Millisecond) // fake time
		if !v.Find([]byte("a")).Has(4) {
			t.Fatal("new partitions are not shown after a refresh")
		}
	})
}

// TestAskTogether: questions that arrive at the same time share requests.
func TestAskTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		up := b.open(t, Options{})
		<-up.Ready()
		synctest.Wait()
		before := b.requests()
		slow := make(chan struct{})
		b.with(func() {
			b.odd = func(*kmsg.MetadataRequest, *kmsg.MetadataResponse) bool { <-slow; return true }
		})
		var all sync.WaitGroup
		for i := range 100 {
			all.Go(func() {
				if err := up.Topics().Ask(context.Background(), []string{fmt.Sprint("t", i)}, nil); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		close(slow)
		all.Wait()
		if n := b.requests() - before; n > 100/2 {
			t.Fatalf("%d requests for 100 questions at once", n)
		}
	})
}

// deletions collects the topics that are reported as deleted.
type deletions struct {
	mu   sync.Mutex
	all  []string
	fail int
}

func (d *deletions) deleted(topics map[string][16]byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fail > 0 {
		d.fail--
		return errors.New("not now")
	}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		if now := topics[name]; now != ([16]byte{}) {
			name += fmt.Sprint("→", now[0])
		}
		d.all = append(d.all, name)
	}
	return nil
}

func (d *deletions) String() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.Join(d.all, " ")
}

// TestDeleted applies one change to the broker after the other, with a refresh after each.
// Only a topic that is certainly gone counts as deleted, because its offsets are deleted too.
func TestDeleted(t *testing.T) {
	remove := func(names ...string) func(*broker) {
		return func(b *broker) {
			for _, n := range names {
				delete(b.topics, n)
			}
		}
	}
	add := func(t Topic) func(*broker) { return func(b *broker) { b.topics[t.Name] = t } }
	odd := func(f func(*kmsg.MetadataRequest, *kmsg.MetadataResponse) bool) func(*broker) {
		return func(b *broker) { b.odd = f }
	}
	none := func(*broker) {}
	offsets := Topic{"__consumer_offsets", id(9), 1}
	full := func(f func(*kmsg.MetadataResponse)) func(*broker) { // changes only responses about all topics
		return odd(func(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) bool {
			if req.Topics == nil {
				f(resp)
			}
			return true
		})
	}
	without := func(name string) func(*broker) {
		return full(func(resp *kmsg.MetadataResponse) {
			resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == name })
		})
	}
	for _, tc := range []struct {
		name  string
		moves []func(*broker)
		want  string
	}{
		{"deleted", []func(*broker){remove("a"), none}, "a"},
		{"missing in one response", []func(*broker){remove("a")}, ""},
		{"the last ones, in three responses", []func(*broker){remove("a", "b"), none, none}, ""},
		{"the last ones, in five responses", []func(*broker){remove("a", "b"), none, none, none, none}, "a b"},
		{"no topics after a restart", append([]func(*broker){func(b *broker) {
			clear(b.topics)
			b.conns[0].Close()
		}}, slices.Repeat([]func(*broker){none}, 20)...), ""},
		{"missing together with __consumer_offsets", []func(*broker){add(offsets), remove("a", offsets.Name), none, none, none, none, none}, ""},
		{"still missing when __consumer_offsets is back", []func(*broker){add(offsets), remove("a", offsets.Name), add(offsets), none}, "a"},
		{"deleted later than __consumer_offsets", []func(*broker){add(offsets), remove(offsets.Name), remove("a"), none}, "a"},
		{"another cluster answers the question by name", []func(*broker){remove("a"), odd(func(req *kmsg.MetadataRequest, r *kmsg.MetadataResponse) bool {
			if req.Topics != nil {
				r.ClusterID = new("other")
			}
			return true
		}), none}, ""},
		{"flapping", []func(*broker){without("a"), odd(nil), without("a"), odd(nil), without("a"), odd(nil)}, ""},
		{"missing, but found by name", []func(*broker){without("a"), none, none, none, none, none}, ""},
		{"missing in responses without topics", []func(*broker){full(func(r *kmsg.MetadataResponse) { r.Topics = nil }), none, none, none, none, none, none}, ""},
		{"no brokers", []func(*broker){func(b *broker) {
			b.topics = map[string]Topic{}
			b.odd = func(_ *kmsg.MetadataRequest, r *kmsg.MetadataResponse) bool { r.Brokers = nil; return true }
		}, none, none, none, none, none, none}, ""},
		{"another cluster", []func(*broker){func(b *broker) {
			b.topics, b.cluster = map[string]Topic{}, "other"
		}, none, none, none, none, none, none}, ""},
		{"hangs up", []func(*broker){func(b *broker) {
			b.topics = map[string]Topic{}
			b.odd = func(*kmsg.MetadataRequest, *kmsg.MetadataResponse) bool { return false }
		}, none, none, none, none, none, none}, ""},
		{"no longer authorized", []func(*broker){func(b *broker) {
			b.topics = map[string]Topic{"b": {"b", id(2), 1}}
			b.odd = func(req *kmsg.MetadataRequest, r *kmsg.MetadataResponse) bool {
				for i := range r.Topics {
					if req.Topics != nil && *r.Topics[i].Topic == "a" {
						r.Topics[i].ErrorCode = kerr.TopicAuthorizationFailed.Code
					}
				}
				return true
			}
		}, none, none, none, none}, ""},
		{"present with an error", []func(*broker){full(func(r *kmsg.MetadataResponse) {
			for i := range r.Topics {
				r.Topics[i].ErrorCode = kerr.LeaderNotAvailable.Code
			}
		}), none, none, none}, ""},
		{"created again", []func(*broker){add(Topic{"a", id(7), 1})}, "a→7"},
		{"created again after a refresh without it", []func(*broker){remove("a"), add(Topic{"a", id(7), 1}), none}, "a→7"},
		{"created again without ids", []func(*broker){add(Topic{"a", [16]byte{}, 1}), none}, ""},
		{"deleted twice", []func(*broker){remove("a"), none, add(Topic{"a", id(8), 1}), remove("a"), none}, "a a"},
		{"the broker was down in between", []func(*broker){func(b *broker) { b.down = true }, none, func(b *broker) { b.down = false }, none}, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBroker(Topic{"a", id(1), 1}, Topic{"b", id(2), 1})
				d := &deletions{}
				up := b.open(t, Options{Refresh: time.Second, OnDeleted: d.deleted})
				<-up.Ready()
				time.Sleep(500 * time.Millisecond) // fake time; now the changes are between two refreshes
				for _, move := range tc.moves {
					b.with(func() { move(b) })
					time.Sleep(time.Second)
				}
				if d.String() != tc.want {
					t.Fatalf("deleted %q, want %q", d, tc.want)
				}
			})
		})
	}
}

// TestNewTopicWaitsForDeletion: a new topic is hidden until the deletion of the old one has been handled.
func TestNewTopicWaitsForDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 1})
		handled := make(chan struct{})
		fails := 1
		up := b.open(t, Options{Refresh: time.Second, OnDeleted: func(map[string][16]byte) error {
			<-handled
			if fails--; fails >= 0 {
				return errors.New("not now")
			}
			return nil
		}})
		<-up.Ready()
		v := up.Topics()
		b.with(func() { b.topics["a"] = Topic{"a", id(2), 3} })
		if err := v.Ask(context.Background(), []string{"a"}, nil); !errors.Is(err, ErrUnavailable) {
			t.Fatal(err)
		}
		if v.Find([]byte("a")) != nil || v.FindID(id(1)) != nil || v.FindID(id(2)) != nil {
			t.Fatal("the topic is shown")
		}
		close(handled) // the first call returns an error, and the next one succeeds
		time.Sleep(2100 * time.Millisecond)
		if a := v.Find([]byte("a")); a == nil || a.ID != id(2) {
			t.Fatalf("the new topic is %+v", a)
		}
	})
}

func TestBrokerDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 1})
		up := b.open(t, Options{Refresh: time.Second, MaxAge: 10 * time.Second})
		<-up.Ready()
		v := up.Topics()
		b.with(func() { b.down = true })
		time.Sleep(9 * time.Second)
		if v.Find([]byte("a")) == nil {
			t.Fatal("a known topic is not shown while the broker is down")
		}
		if err := v.Ask(context.Background(), []string{"b"}, nil); !errors.Is(err, ErrUnavailable) {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		if v.Find([]byte("a")) != nil {
			t.Fatal("a topic is shown after MaxAge")
		}
		if err := v.Ask(context.Background(), []string{"a"}, nil); !errors.Is(err, ErrUnavailable) {
			t.Fatal(err)
		}
		b.with(func() { b.down = false })
		if err := v.Ask(context.Background(), []string{"b"}, nil); err != nil {
			t.Fatal(err)
		}
		if v.Find([]byte("a")) == nil || v.Find([]byte("b")) != nil {
			t.Fatal("the view is incomplete after the broker responds again")
		}
	})
}

// TestBrokerHangs: if the broker hangs, a question fails after Options.Timeout, however many others are waiting.
func TestBrokerHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 1})
		up := b.open(t, Options{Refresh: time.Second, Timeout: 3 * time.Second})
		<-up.Ready()
		b.with(func() { b.hangs = true })
		time.Sleep(1500 * time.Millisecond)
		for range 20 {
			began := time.Now()
			if err := up.Topics().Ask(context.Background(), []string{"b"}, nil); !errors.Is(err, ErrUnavailable) {
				t.Fatal(err)
			}
			if took := time.Since(began); took > 3*time.Second {
				t.Errorf("the question failed after %s", took)
			}
		}
		began := time.Now()
		up.Configure(2*time.Second, time.Minute)
		up.Configure(time.Second, time.Minute)
		if took := time.Since(began); took > 0 {
			t.Errorf("new settings waited for %s", took)
		}
		b.with(func() { b.hangs = false })
		time.Sleep(5 * time.Second)
		if err := up.Topics().Ask(context.Background(), []string{"a"}, nil); err != nil {
			t.Fatal(err)
		}
	})
}

// TestNeverUp: before the broker has answered, kcoord must not report any topic as missing.
func TestNeverUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		b.down = true
		up := b.open(t, Options{})
		if err := up.Topics().Ask(context.Background(), []string{"a"}, nil); !errors.Is(err, ErrUnavailable) {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		if err := up.Topics().Ask(ctx, []string{"a"}, nil); !errors.Is(err, ErrUnavailable) {
			t.Fatal(err)
		}
		if _, known := up.Cluster(); known || up.Versions() != nil {
			t.Fatal("the cluster or versions are known without a response")
		}
		up.Close()
		if err := up.Topics().Ask(context.Background(), []string{"a"}, nil); !errors.Is(err, ErrUnavailable) {
			t.Fatal(err)
		}
	})
}

func TestNodeID(t *testing.T) {
	seven := int32(7)
	two := func(_ *kmsg.MetadataRequest, r *kmsg.MetadataResponse) bool {
		br := kmsg.NewMetadataResponseBroker()
		br.NodeID, br.Host, br.Port = 5, "sidecar", 9092
		r.Brokers = append(r.Brokers, br)
		return true
	}
	for _, tc := range []struct {
		name string
		o    Options
		odd  func(*kmsg.MetadataRequest, *kmsg.MetadataResponse) bool
		want int32
	}{
		{"alone", Options{}, nil, 4},
		{"configured", Options{NodeID: &seven}, two, 7},
		{"by the advertised address", Options{Advertised: "sidecar:9092"}, two, 5},
		{"unknown", Options{Advertised: "elsewhere:1"}, two, -1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b := newBroker()
			b.odd = tc.odd
			up := b.open(t, tc.o)
			<-up.Ready()
			if c, _ := up.Cluster(); c.NodeID != tc.want {
				t.Fatalf("node %d, not %d", c.NodeID, tc.want)
			}
		})
	}
}

func TestSidecarAsksAnotherBrokerBeforeADeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, d := newFleet(3, Topic{"a", id(1), 1}, Topic{"b", id(2), 1}), &deletions{}
		up := f[1].open(t, Options{NodeID: new(int32(1)), DialTo: f.dial, OnDeleted: d.deleted})
		<-up.Ready()
		f.down(2, true)
		f[1].with(func() { delete(f[1].topics, "a") })
		time.Sleep(time.Minute) // fake time
		if d.String() != "" {
			t.Fatalf("deleted %q, which broker 3 still has", d)
		}
		f.down(3, true)
		time.Sleep(time.Minute)
		if d.String() != "a" {
			t.Fatalf("deleted %q without other brokers, want a", d)
		}
	})
}
