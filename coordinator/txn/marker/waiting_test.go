package marker

import (
	"strings"
	"testing"
	"time"
)

func TestObstacle(t *testing.T) {
	for want, fail := range map[string]func(*world){
		"the request to broker 2 failed": func(w *world) { w.down[2] = true },
		"no broker names a leader":       func(w *world) { w.routes["t"].Leaders[1] = -1 },
		"broker 2 answers NOT_ENOUGH_REPLICAS": func(w *world) {
			w.code = func(_ int32, _ string, partition int32) int16 { return []int16{0, 19}[partition] }
		},
	} {
		inWorld(t, func(w *world) {
			w.routes["t"] = Route{Leaders: map[int32]int32{0: 1, 1: 2}}
			fail(w)
			w.s.Send(send("x", 10, at("t", 0, 1)))
			w.wait(time.Minute)
			if got := w.s.Obstacle("x"); !strings.HasPrefix(got, "t-1 lacks its marker, because "+want) {
				t.Errorf("%q lacks %q", got, want)
			}
		})
	}
}
