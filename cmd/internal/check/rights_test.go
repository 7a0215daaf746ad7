package check

import (
	"strings"
	"testing"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/ssl"
)

func TestGrantToAnonymousSaysWhatItOpens(t *testing.T) {
	for principal, warns := range map[string]bool{ssl.Anonymous: true, "User:kcoord": false} {
		c := &checker{principal: principal, conn: &upstream.Conn{}, found: make([]Finding, 1)}
		c.addGrant(upstream.WriteMarkers.Operation, onCluster)
		if f := c.found[0]; strings.Contains(f.Text, "every client without a login act as a broker") != warns {
			t.Errorf("%s: %s", principal, f.Text)
		}
	}
}
