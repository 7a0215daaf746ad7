//go:build !kafka

package quorum

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// A kcoord that knows that its broker has no authorizer answers clients without that broker, also after a restart. Only a stored
// offset waits for it, because its topic may have been created again.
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
	expectOffset(t, c, "other", -1)
	if offset, err := n.Offset(group, "t"); !errors.Is(err, kerr.CoordinatorLoadInProgress) {
		t.Errorf("without a broker, a consumer got %d and %v", offset, err)
	}
	broker.Start()
	expectOffset(t, c, "t", 7)
}
