package upstream

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// TestProducerIDsFromAnotherBroker: if a broker has no producer ids, another one is asked. kcoord does not use id 0.
func TestProducerIDsFromAnotherBroker(t *testing.T) {
	loading := kerr.CoordinatorLoadInProgress.Code
	for name, tc := range map[string]struct {
		change map[int32]func(*broker)
		fails  bool
	}{
		"one without ids":           {change: map[int32]func(*broker){1: func(b *broker) { b.noIDs = loading }}},
		"two without ids":           {change: map[int32]func(*broker){1: func(b *broker) { b.noIDs = loading }, 2: func(b *broker) { b.noIDs = loading }}},
		"one hangs":                 {change: map[int32]func(*broker){1: func(b *broker) { b.hangs = true }}},
		"one down, one without ids": {change: map[int32]func(*broker){1: func(b *broker) { b.down = true }, 2: func(b *broker) { b.noIDs = loading }}},
		"all without ids": {fails: true, change: map[int32]func(*broker){
			1: func(b *broker) { b.noIDs = loading }, 2: func(b *broker) { b.noIDs = loading }, 3: func(b *broker) { b.noIDs = loading }}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(3)
				ids := f.open(t, &deletions{}).ProducerIDs(false)
				defer ids.Close()
				for id, change := range tc.change {
					f[id].with(func() { change(f[id]) })
				}
				for range 3 {
					if got, err := ids.Fresh(t.Context(), 5); (err != nil) != tc.fails || err == nil && (len(got) != 5 || slices.Contains(got, 0)) {
						t.Errorf("%v, %v", got, err)
					}
				}
			})
		})
	}
}

// TestIdleConnectionIsReplaced: a closed idle connection must not cause an error.
func TestIdleConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 1})
		up := b.open(t, Options{Refresh: time.Hour})
		ids, markers := up.ProducerIDs(false), up.Markers()
		defer ids.Close()
		defer markers.Close()
		for range 3 {
			if _, err := ids.Fresh(t.Context(), 1); err != nil {
				t.Error(err)
			}
			if _, err := markers.Route(t.Context(), []string{"a"}); err != nil {
				t.Error(err)
			}
			time.Sleep(10 * time.Minute) // fake time
			b.hangUp()
		}
	})
}

// TestLaggingBroker: a broker that has lost the cluster still answers. Other brokers are asked for topics that it does
// not know.
func TestLaggingBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(3, Topic{"a", id(1), 1})
		deleted := &deletions{}
		up := f.open(t, deleted)
		v := up.Topics()
		for n := range int32(3) { // each broker lags once
			lagging := n + 1
			topic, partitions := fmt.Sprint("new", n), n+2
			for id, b := range f {
				if id != lagging {
					b.with(func() {
						b.topics[topic] = Topic{topic, [16]byte{2, byte(n)}, 1}
						b.topics["a"] = Topic{"a", [16]byte{1}, partitions}
					})
				}
			}
			if err := v.Ask(t.Context(), []string{topic}, nil); err != nil || v.Asked(topic) == nil {
				t.Errorf("broker %d lags: %s is %v, %v", lagging, topic, v.Asked(topic), err)
			}
			if err := v.Ask(t.Context(), []string{"a"}, nil); err != nil || !v.Asked("a").Has(partitions-1) {
				t.Errorf("broker %d lags: the new partition of a is not seen: %v", lagging, err)
			}
			if err := v.Ask(t.Context(), nil, [][16]byte{{2, byte(n)}}); err != nil || v.AskedID([16]byte{2, byte(n)}) == nil {
				t.Errorf("broker %d lags: %s is not found by id: %v", lagging, topic, err)
			}
			time.Sleep(10 * time.Second) // fake time
			var all map[string]Topic
			f[lagging%3+1].with(func() { all = maps.Clone(f[lagging%3+1].topics) })
			f[lagging].with(func() { f[lagging].topics = all })
			time.Sleep(time.Second)
		}
		if deleted.String() != "" {
			t.Errorf("deleted %q", deleted)
		}
	})
}

// TestMarkerRoutesFromAnotherBroker: if one broker does not know a topic, the next request for its route goes to
// another one.
func TestMarkerRoutesFromAnotherBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(3)
		up := f.open(t, &deletions{})
		markers := up.Markers()
		defer markers.Close()
		for id := int32(2); id <= 3; id++ {
			f[id].with(func() { f[id].topics["new"] = Topic{"new", [16]byte{1}, 1} })
		}
		var absent []bool
		for range 3 {
			routes, err := markers.Route(t.Context(), []string{"new"})
			if err != nil {
				t.Fatal(err)
			}
			absent = append(absent, routes["new"].Absent)
		}
		if !slices.Equal(absent, []bool{true, false, false}) {
			t.Errorf("absent: %v", absent)
		}
	})
}

// TestManyDeletedTopics: one request must not name thousands of deleted topics.
func TestManyDeletedTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 1})
		for i := range 1000 {
			name := fmt.Sprint("deleted", i)
			b.topics[name] = Topic{name, [16]byte{1, byte(i), byte(i >> 8)}, 1}
		}
		deleted := &deletions{}
		up := b.open(t, Options{Refresh: time.Second, OnDeleted: deleted.deleted})
		<-up.Ready()
		b.with(func() { b.topics = map[string]Topic{"a": b.topics["a"]} })
		time.Sleep(10 * time.Second) // fake time
		if n := len(strings.Fields(deleted.String())); n != 1000 || b.mostNamed() > maxNamed {
			t.Errorf("%d topics were deleted, one request names %d", n, b.mostNamed())
		}
	})
}

// TestManyUnknownTopics: questions about thousands of topics are answered from the list of all topics.
// A request that names them all would keep the broker's request handlers busy.
func TestManyUnknownTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 1})
		up := b.open(t, Options{Refresh: time.Second})
		<-up.Ready()
		v := up.Topics()
		names := []string{"a"}
		for i := range 20_000 {
			names = append(names, fmt.Sprint("unknown", i))
		}
		before := b.requests()
		for range 100 {
			if err := v.Ask(context.Background(), names, nil); err != nil || v.Asked("a") == nil || v.Asked(names[1]) != nil {
				t.Fatal(v.Asked("a"), v.Asked(names[1]), err)
			}
			if err := v.Ask(context.Background(), names[:maxNamed], nil); err != nil {
				t.Fatal(err)
			}
		}
		if n := b.requests() - before; n > 101 || b.mostNamed() > maxNamed {
			t.Errorf("%d requests for 200 questions, one of them names %d topics", n, b.mostNamed())
		}
		b.with(func() { b.topics["new"] = Topic{"new", id(2), 1} })
		time.Sleep(1100 * time.Millisecond) // fake time
		if err := v.Ask(context.Background(), append(names, "new"), nil); err != nil || v.Asked("new") == nil {
			t.Errorf("a topic that was created a second ago is not found: %v", err)
		}
	})
}
