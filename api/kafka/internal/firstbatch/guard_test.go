package firstbatch

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// The answers of a partition's leader.
const (
	knows, lacks, moved = 0, 59, 6
	silent, notAsked    = -1, -2
)

type step struct {
	after    time.Duration
	epoch    txn.Epoch
	sequence int32
	leader   int16
	broker   int16 // the response, if the batch is forwarded
	want     int16 // the Guard's code
}

func TestGuard(t *testing.T) {
	written, failed := step{leader: notAsked}, step{leader: notAsked, broker: 19}
	passes, overtakes := step{sequence: 5, leader: notAsked}, step{sequence: 5, leader: lacks, want: 45}
	both, only1, only2 := []bool{false, true}, []bool{false}, []bool{true}
	for name, c := range map[string]struct {
		versions []bool
		steps    []step
	}{
		"in order":                      {both, []step{written, passes, {after: time.Hour, sequence: 9, leader: notAsked}}},
		"the first batch fails":         {both, []step{failed, overtakes, overtakes, written, passes}},
		"its retry takes another way":   {both, []step{failed, {sequence: 5, leader: knows, broker: 19}, passes}},
		"the leader changes":            {both, []step{failed, {sequence: 5, leader: moved, want: 6}}},
		"the leader cannot be asked":    {both, []step{failed, {sequence: 5, leader: silent, want: 15}, {after: delayFor, sequence: 5, leader: silent}}},
		"a new epoch, and a late batch": {both, []step{written, {epoch: 1, leader: notAsked, broker: 19}, failed, {epoch: 1, sequence: 5, leader: lacks, want: 45}}},
		"version 1 may begin anywhere":  {only1, []step{passes}},
		"the leader has not seen it":    {only1, []step{{leader: notAsked, broker: 6}, passes}},
		"the producer has given it up":  {only1, []step{failed, {after: awaitFor, sequence: 5, leader: notAsked}}},
		"the partition has forgotten":   {only1, []step{written, {after: time.Hour, sequence: 3, leader: notAsked, broker: 19}, overtakes}},
		"version 2 begins at 0":         {only2, []step{overtakes, overtakes, written, passes}},
		"a restart":                     {only2, []step{{sequence: 5, leader: knows}, passes}},
		"a restart without the right":   {only2, []step{{sequence: 5, leader: silent}, passes}},
	} {
		for _, isVersion2 := range c.versions {
			t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { play(t, isVersion2, c.steps) }) })
		}
	}
}

func play(t *testing.T, isVersion2 bool, steps []step) {
	p := entity.TopicPartition{Topic: "t"}
	g := New(nil)
	for i, s := range steps {
		time.Sleep(s.after)
		g.ask = func(context.Context, int32, int64, []entity.TopicPartition) Codes {
			if s.leader == notAsked {
				t.Errorf("step %d asks the leader", i)
			}
			if s.leader < 0 {
				return nil
			}
			return Codes{p: s.leader}
		}
		w := Write{"x", txn.Producer{ID: 1, Epoch: s.epoch}, isVersion2, map[entity.TopicPartition]int32{p: s.sequence}}
		got := g.Check(t.Context(), 1, w, func() {})[p]
		if got != s.want {
			t.Errorf("step %d: code %d, want %d", i, got, s.want)
		}
		if g.Saw(w) && got == 0 {
			g.Answered(w, p, s.broker)
		}
	}
}
