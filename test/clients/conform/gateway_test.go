//go:build kafka && full

package conform

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestGateway(t *testing.T) {
	gateway := rig.NewGateway(rig.StartBrokers(t, 1, brokerSettings())[0], nil)
	suite{scenarios: pick(t, "^legacy/|"+brokerScenarios), shared: start(t, gateway), atOnce: 8}.run(t)
}
