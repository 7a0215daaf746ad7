//go:build kafka

package survival

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/apps"
)

func TestMain(m *testing.M) { apps.Main(m) }

// TestLibrdkafka asserts no times, so it needs no control.
func TestLibrdkafka(t *testing.T) {
	s := startWorkload(t, gateways, 1, "^librdkafka")
	for _, op := range []operation{transfer, killLeader, restartKcoord} {
		for name, r := range s.run(op) {
			if r.fate != survived {
				t.Errorf("%s: %s %s:\n%s", op.name, name, r, r.log)
			}
		}
	}
	s.checkOutputs()
}
