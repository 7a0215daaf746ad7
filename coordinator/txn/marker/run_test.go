package marker

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn"
)

// Each wakeup visits all jobs. With one for each transaction, a slow broker would cause quadratic work.
func TestMarkersForABusyBrokerCauseNoWakeup(t *testing.T) {
	for name, c := range map[string]struct {
		topics  []txn.Topic
		wakeups int
	}{
		"busy broker":            {[]txn.Topic{at("t", 0)}, 0},
		"also a group":           {[]txn.Topic{at(txn.OffsetsTopic, 0), at("t", 0)}, 0},
		"also an idle broker":    {[]txn.Topic{at("t", 0, 1)}, 1},
		"also a new broker":      {[]txn.Topic{at("t", 0, 2)}, 1},
		"also an unknown leader": {[]txn.Topic{at("t", 0), at("u", 0)}, 1},
		"also a deleted shard":   {[]txn.Topic{at(txn.OffsetsTopic, 1), at("t", 0)}, 1},
		"no partitions":          {nil, 1},
	} {
		s := &Sender{ // without the goroutine that would take the wakeup
			o:      Options{Groups: 1, Group: func(int32, Marker, func(error)) {}},
			wake:   make(chan struct{}, 1),
			jobs:   map[string]*job{},
			nodes:  map[int32]*node{0: {busy: true}, 1: {}},
			routes: map[string]cachedRoute{"t": {Route{Leaders: map[int32]int32{0: 0, 1: 1, 2: 2}}, time.Now().Add(time.Hour)}},
		}
		s.Send(send("x", 10, c.topics...))
		if len(s.wake) != c.wakeups {
			t.Errorf("%s: %d wakeups, want %d", name, len(s.wake), c.wakeups)
		}
	}
}
