package lags

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator"
)

func TestLastingMirrorProblem(t *testing.T) {
	for s, want := range map[coordinator.MirrorStatus]string{
		{Problem: "down", Age: time.Minute}:      "",
		{Problem: "down", Age: time.Hour}:        "down",
		{Problem: "bypassed", Bypass: "members"}: "bypassed",
	} {
		if got := lastingProblem(s); got != want {
			t.Errorf("%+v: %q", s, got)
		}
	}
}
