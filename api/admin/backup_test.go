package admin

import (
	"context"
	"io"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

// endlessBackups writes until its writer fails, and then reports the error.
type endlessBackups chan error

func (e endlessBackups) WriteBackup(w io.Writer, _ func(int)) (_ string, err error) {
	for err == nil {
		_, err = w.Write(make([]byte, 64<<10))
	}
	e <- err
	return "", err
}

func beginSave(t *testing.T, c adminpb.BackupsClient) codes.Code {
	stream, err := c.SaveBackup(t.Context(), &adminpb.SaveBackupRequest{})
	if err == nil {
		_, err = stream.Recv()
	}
	return status.Code(err)
}

// A deposed leader may need a snapshot, and cannot install it while a backup reads its log.
func TestStalledBackupsEndWithTheTerm(t *testing.T) {
	term, endTerm := context.WithCancel(t.Context())
	defer endTerm()
	ended := make(endlessBackups, maxSaving+1)
	c := adminpb.NewBackupsClient(dial(t, New(Options{
		Coordinator: newHarness(t).node, Backups: ended, Router: func(context.Context) (Route, bool) { return Route{Term: term}, true },
	})))
	for range maxSaving {
		if code := beginSave(t, c); code != codes.OK {
			t.Fatal(code)
		}
	}
	if code := beginSave(t, c); code != codes.ResourceExhausted {
		t.Errorf("one save too many: %v", code)
	}
	endTerm()
	for range maxSaving {
		<-ended
	}
}

// deposed is the coordinator of a leader that has lost its term without knowing it.
type deposed struct{ Coordinator }

func (deposed) Group(_ group.Request, reply func(group.Response, error)) {
	reply(nil, coordinator.ErrNotCoordinator)
}

func TestDeposedLeaderSavesNoBackup(t *testing.T) {
	c := adminpb.NewBackupsClient(dial(t, New(Options{Coordinator: deposed{}, Backups: make(endlessBackups, 1)})))
	if code := beginSave(t, c); code != codes.Unavailable {
		t.Error(code)
	}
}
