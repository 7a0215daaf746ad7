package workarounds

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestOnlyRefusedRecordsEndIdleConnections(t *testing.T) {
	for refusal, want := range map[*kerr.Error]bool{kerr.NotEnoughReplicas: true, kerr.CoordinatorNotAvailable: false, kerr.NotCoordinator: false} {
		c := NewServer(func(Name) {}).NewConn()
		c.NoteError(refusal.Code)
		if first, second := c.TakeRefusedRecord(), c.TakeRefusedRecord(); first != want || second {
			t.Errorf("%s: got %t, and then %t", refusal.Message, first, second)
		}
	}
}
