//go:build !kafka

package quorum

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// A kcoord that knows that its broker has no authorizer serves offsets without that broker, also after a restart.
func TestStartWithoutBroker(t *testing.T) {
	t.Parallel()
	broker := rig.NewDev(t, nil)
	broker.Start()
	rig.Check(t, broker.CreateTopic("t"))
	n := rig.NewNode(t, rig.Settings{"upstream": string(broker.Address)})
	n.Start()
	c := rig.Alone(n)
	c.Commit(group, "t", 7)
	n.Stop()
	broker.Kill()
	n.Start()
	expectOffset(t, c, "t", 7)
}
