package server

import (
	"errors"
	"os"
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

func TestNewSidecarLeavesNewNamesToTheBroker(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.startBroker(t, m.loopback, false)
	n := m.startSidecar(t, os.Geteuid(), "PLAINTEXT")
	eventually(t, func() error {
		resp, err := adminpb.NewMovesClient(n.conn).DescribeNewNames(t.Context(), &adminpb.DescribeNewNamesRequest{})
		return errors.Join(err, expect("groups stay", resp.GetNewGroupsAtBroker(), true), expect("ids stay", resp.GetNewTxnsAtBroker(), true))
	})
}
