package server

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
)

func TestRefusalIsNoSignOfAFullBroker(t *testing.T) {
	for cause, want := range map[error]bool{
		errBrokerAway: true, errSlowBroker: true, io.EOF: true,
		kerr.SaslAuthenticationFailed: false, upstream.ErrOtherCluster: false,
	} {
		if got := mayBeFull(fmt.Errorf("asking the broker: %w", cause)); got != want {
			t.Errorf("%v: got %t, want %t", cause, got, want)
		}
	}
}

// test/faults/health checks the limit of a real broker.
func TestOnlySetLimitsAreNamed(t *testing.T) {
	defaults := map[string]string{"max.connections": "2147483647", "max.connections.per.ip": "2147483647", "max.connections.per.ip.overrides": ""}
	brokers := brokersettings.Known{Values: map[int32]map[string]string{1: defaults}}
	c := &adminpb.NodeCondition{}
	nameConnectionLimits(c, brokers)
	if len(c.GetPathFaults()) > 0 {
		t.Fatalf("without limits: %v", c)
	}
	brokers.Values[2] = map[string]string{"max.connections": "50", "max.connections.per.ip": "30"}
	brokers.Values[3] = map[string]string{"max.connections": "50"}
	nameConnectionLimits(c, brokers)
	if faults := c.GetPathFaults(); len(faults) != 1 || !strings.HasSuffix(faults[0].GetText(), ": max.connections.per.ip=30, max.connections=50") {
		t.Errorf("with limits: %v", c)
	}
}
