package admin

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rs/zerolog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// tokenLine returns the line of a token whose secret is its name.
func tokenLine(role, name string) string {
	return fmt.Sprintf("%s %s sha256:%x  -\n", role, name, sha256.Sum256([]byte(name)))
}

func rewriteTokens(t *testing.T, tokens *Tokens, text string) error {
	if err := os.WriteFile(tokens.file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := tokens.Reload()
	return err
}

func testAccess(t *testing.T) Access {
	tokens := &Tokens{file: filepath.Join(t.TempDir(), "tokens")}
	if err := rewriteTokens(t, tokens, "# comment\n"+tokenLine("read", "viewer")+tokenLine("write", "ops")); err != nil {
		t.Fatal(err)
	}
	return Access{Tokens: tokens}
}

func withToken(t *testing.T, secret string) context.Context {
	return metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+secret)
}

// beginCall starts a call, but sends no request.
func beginCall(t *testing.T, conn *grpc.ClientConn, method, secret string) grpc.ClientStream {
	call, err := conn.NewStream(withToken(t, secret), &grpc.StreamDesc{ServerStreams: true}, method)
	if err != nil {
		t.Fatal(err)
	}
	return call
}

func nextCode(call grpc.ClientStream) codes.Code { return status.Code(call.RecvMsg(&emptypb.Empty{})) }

// Calls are refused before their requests arrive, so a stranger's request takes no memory.
func TestEveryMethodIsGuarded(t *testing.T) {
	s := New(Options{Access: testAccess(t)})
	conn := dial(t, s)
	var changes []string
	for service, info := range s.GetServiceInfo() {
		for _, m := range info.Methods {
			method := "/" + service + "/" + m.Name
			want := map[string]codes.Code{"": codes.Unauthenticated, "wrong": codes.Unauthenticated}
			if !readMethods[method] {
				changes, want["viewer"] = append(changes, m.Name), codes.PermissionDenied
			}
			for secret, code := range want {
				if got := nextCode(beginCall(t, conn, method, secret)); got != code {
					t.Errorf("%s with token %q: got %v, want %v", method, secret, got, code)
				}
			}
		}
	}
	slices.Sort(changes)
	if got := strings.Join(changes, " "); got != "AddVoter ApplyAbort ApplyCommit ApplyCure ApplyDismissal ApplyMoves ApplyOffsets ApplyRetirement CommitHanging DeleteGroup Downgrade ReloadSettings RemoveVoter ResumeMirror SaveBackup SendOffsetsToTransaction TransferLeadership" {
		t.Errorf("a new method needs an entry in readMethods or an audit line: %s", got)
	}
	for dryRun, want := range map[bool]codes.Code{true: codes.InvalidArgument, false: codes.PermissionDenied} {
		if _, err := adminpb.NewVersionsClient(conn).Upgrade(withToken(t, "viewer"), &adminpb.UpgradeRequest{To: "?", DryRun: dryRun}); status.Code(err) != want {
			t.Errorf("Upgrade with dry run %t: %v", dryRun, err)
		}
	}
}

func TestRevokedTokenEndsItsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		access := testAccess(t)
		s := New(Options{Access: access})
		conn := dial(t, s)
		watch := func(secret string) grpc.ClientStream {
			call := beginCall(t, conn, grpc_health_v1.Health_Watch_FullMethodName, secret)
			if err := call.SendMsg(&emptypb.Empty{}); err != nil || nextCode(call) != codes.OK {
				t.Fatalf("%s cannot watch: %v", secret, err)
			}
			return call
		}
		kept, revoked, delayed := watch("viewer"), watch("ops"), beginCall(t, conn, adminpb.Groups_DeleteGroup_FullMethodName, "ops")
		synctest.Wait()
		err := rewriteTokens(t, access.Tokens, "write typo hunter2\n"+tokenLine("read", "viewer"))
		if err == nil || !strings.Contains(err.Error(), "line 1") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("a token instead of its hash: %v", err)
		}
		_ = delayed.SendMsg(&emptypb.Empty{})
		synctest.Wait()
		s.health.Shutdown()
		if got := fmt.Sprint(nextCode(kept), nextCode(revoked), nextCode(delayed)); got != "OK Unauthenticated Unauthenticated" {
			t.Error(got)
		}
	})
}

// logLines passes the lines of a log to a test.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestPrincipalCannotBeForged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := make(logLines, 10)
		leader := New(Options{Access: testAccess(t), Router: routeTo(t, nil), Coordinator: slowDisk{}, CurrentNode: always(openNode(t)), Log: zerolog.New(lines)})
		toLeader := leaderConn(t, leader.ServeFollowers)
		for _, s := range []*Server{New(Options{Access: testAccess(t), Router: routeTo(t, toLeader)}), leader} {
			groups := adminpb.NewGroupsClient(dial(t, s))
			deleteAs := func(secret string) codes.Code {
				ctx := metadata.AppendToOutgoingContext(withToken(t, secret), principalKey, "Token:boss", callerKey, "10.0.0.1:1")
				_, err := groups.DeleteGroup(ctx, &adminpb.DeleteGroupRequest{Group: "g"})
				return status.Code(err)
			}
			if got := fmt.Sprint(deleteAs("ops"), deleteAs("viewer"), deleteAs("")); got != "OK PermissionDenied Unauthenticated" {
				t.Fatal(got)
			}
			if line := <-lines; !strings.Contains(line, `"principal":"Token:ops"`) || strings.Contains(line, "10.0.0.1") {
				t.Error(line)
			}
		}
	})
}

// A change of the voters can time out and still be committed later. The log level must not hide its line either.
func TestUnconfirmedChangeIsAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := make(logLines, 1)
		conn := dial(t, New(Options{Quorum: &brokenDisk{busy: 1000}, Log: zerolog.New(lines).Level(zerolog.ErrorLevel)}))
		_, err := adminpb.NewQuorumClient(conn).AddVoter(t.Context(), &adminpb.VoterRequest{NodeId: 4})
		if len(lines) == 0 || !strings.Contains(<-lines, `"audit":"unconfirmed","call":"AddVoter"`) {
			t.Errorf("no audit line after %v", err)
		}
	})
}
