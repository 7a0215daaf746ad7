package admin

import (
	"io"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

func TestPanicEndsOneCall(t *testing.T) {
	panicstest.Expect(t, 2, 0)
	conn := dial(t, New(Options{})) // the missing parts cause panics
	_, err := adminpb.NewVersionsClient(conn).DescribeVersions(t.Context(), &adminpb.DescribeVersionsRequest{})
	if status.Code(err) != codes.Internal {
		t.Errorf("a call: %v", err)
	}
	stream, err := adminpb.NewGroupsClient(conn).WatchGroup(t.Context(), &adminpb.WatchGroupRequest{Group: "g"})
	if err == nil {
		_, err = stream.Recv()
	}
	if status.Code(err) != codes.Internal {
		t.Errorf("a stream: %v", err)
	}
}

type buggyBackups struct{}

func (buggyBackups) WriteBackup(io.Writer, func(int)) (string, error) { panic("bug") }

func TestPanicFreesItsBackup(t *testing.T) {
	panicstest.Expect(t, maxSaving+1, 0)
	c := adminpb.NewBackupsClient(dial(t, New(Options{Coordinator: openNode(t), Backups: buggyBackups{}})))
	for range maxSaving + 1 {
		if code := beginSave(t, c); code != codes.Internal {
			t.Fatal(code)
		}
	}
}
