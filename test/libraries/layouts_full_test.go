//go:build kafka && full

package libraries

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestSidecar(t *testing.T) {
	libraries := runners(t)
	broker := rig.NewBrokers(t, 1, nil)[0]
	sidecar := rig.NewSidecar(broker, nil)
	broker.Start()
	sidecar.Start()
	runAll(t, libraries, sidecar.Address)
}

func TestQuorum(t *testing.T) {
	libraries := runners(t)
	quorum := rig.StartQuorum(rig.StartBrokers(t, 2, nil)[0], nil)
	runAll(t, libraries, quorum.Others(quorum.Leader())[0].Address)
}
