package server

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/sidecars"
)

func TestTakeWaitsForTheFirstLookAtTheBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{}
		time.AfterFunc(layoutInterval, func() { s.setLayout(&sidecars.Facts{Placement: sidecars.Placement{Live: []int32{1}}}, false) })
		if err := s.checkOffsetsReplicas(); err != nil {
			t.Errorf("the broker has answered after %s: %v", layoutInterval, err)
		}
	})
}

func TestTakeOfManyGroupsWaitsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := &server{}, time.Now()
		for range 100 {
			if s.checkOffsetsReplicas() == nil {
				t.Fatal("a group may be taken, although the brokers are unknown")
			}
		}
		if waited := time.Since(began); waited > layoutInterval+upstreamTimeout {
			t.Errorf("the refusals took %s", waited)
		}
	})
}
