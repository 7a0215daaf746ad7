package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/client"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/table"
)

// defaultAdmin is where commands expect the admin API, and where kcoord dev opens it.
const defaultAdmin = "127.0.0.1:9094"

// adminFlags are the flags of all commands that call the admin API of a running kcoord.
type adminFlags struct {
	Admin  string `placeholder:"HOST:PORT" env:"KCOORD_ADMIN" default:"${admin}" help:"Address of kcoord's admin API (default: ${default}). Set a token in KCOORD_TOKEN."`
	Output string `short:"o" enum:"table,wide,json,yaml" default:"table" help:"Output format: table (as wide as the terminal), wide, json or yaml."`
	tlsFlags
}

// AfterApply passes the flags to the Run methods of subcommands.
func (a *adminFlags) AfterApply(c *kong.Context) error {
	c.Bind(a)
	return nil
}

// callTimeout limits a call of the admin API. kcoord responds in milliseconds, the broker in a few seconds or not at
// all.
const callTimeout = 30 * time.Second

// api is the client of the admin API.
type api struct {
	adminpb.GroupsClient
	adminpb.OffsetsClient
	adminpb.NodeClient
	adminpb.TransactionsClient
	adminpb.VersionsClient
	adminpb.ClientsClient
	adminpb.QuorumClient
	adminpb.BackupsClient
}

// callAPI runs f with a client of the admin API. f must return within callTimeout.
func (a *adminFlags) callAPI(ctx context.Context, f func(context.Context, api) error) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return a.streamAPI(ctx, f)
}

// streamAPI is like callAPI, but has no time limit.
func (a *adminFlags) streamAPI(ctx context.Context, f func(context.Context, api) error) error {
	if !isHostPort(a.Admin) {
		return usererror.Errorf("--admin %q: use the form HOST:PORT", a.Admin)
	}
	credentials, err := a.credentials()
	if err != nil {
		return err
	}
	conn, err := client.Dial(a.Admin, credentials,
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(admin.MaxMessage), grpc.MaxCallSendMsgSize(admin.MaxMessage)))
	if errors.Is(err, client.ErrMalformedToken) {
		return usererror.Errorf("KCOORD_TOKEN contains a line break or an unusual character: set it to the output of kcoord token create")
	}
	if err != nil {
		return usererror.Errorf("--admin %s: %w", a.Admin, err)
	}
	defer conn.Close()
	ctx = metadata.AppendToOutgoingContext(ctx, admin.UserKey, userName())
	return a.convertError(f(ctx, api{
		adminpb.NewGroupsClient(conn), adminpb.NewOffsetsClient(conn), adminpb.NewNodeClient(conn), adminpb.NewTransactionsClient(conn),
		adminpb.NewVersionsClient(conn), adminpb.NewClientsClient(conn), adminpb.NewQuorumClient(conn), adminpb.NewBackupsClient(conn),
	}))
}

// userName returns the user who runs this command, for the log of changes.
func userName() string {
	if name := os.Getenv("SUDO_USER"); name != "" {
		return name
	}
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return fmt.Sprintf("uid %d", os.Getuid())
}

// convertError converts a gRPC error to an error with a message for users and the right exit code. Other errors are
// returned unchanged.
func (a *adminFlags) convertError(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	message := errors.New(s.Message())
	switch s.Code() {
	case codes.Unavailable: // in the cases below, the message comes from gRPC; otherwise it comes from kcoord
		if err := a.handshakeError(s.Message()); err != nil {
			return err
		}
		switch text := s.Message(); {
		case strings.Contains(text, "reading server preface"), strings.HasPrefix(text, "write tcp"):
			return usererror.Errorf("%s is not the admin API of a kcoord: set its address with --admin, or add --tls-ca if it uses TLS", a.Admin)
		case strings.Contains(text, "resolver error"), strings.Contains(text, "connect") && strings.Contains(text, "transport"):
			return usererror.Errorf("no kcoord responds on %s: start it with --admin %s, or set the address of its admin API with --admin", a.Admin, a.Admin)
		case strings.HasPrefix(text, "error reading from server"), strings.Contains(text, "closing transport"):
			return fmt.Errorf("the connection to kcoord on %s broke before it responded: check whether the change was made when kcoord runs again", a.Admin)
		}
	case codes.Unimplemented:
		return usererror.Errorf("%s is not the admin API of a kcoord, or kcoord has another version than this command: %w", a.Admin, message)
	case codes.DeadlineExceeded:
		return fmt.Errorf("kcoord on %s did not respond within %s: check later whether the change was made", a.Admin, callTimeout)
	case codes.InvalidArgument, codes.NotFound, codes.Unauthenticated, codes.PermissionDenied:
		return usererror.Mark(message)
	case codes.FailedPrecondition:
		if a.isData() {
			for _, d := range s.Details() {
				if m, ok := d.(proto.Message); ok {
					if err := a.printData(m); err != nil {
						return err
					}
				}
			}
		}
		return refusal{message}
	}
	return message
}

// print prints a response as data or as table t. If the table has no rows, it prints the given message instead.
func (a *adminFlags) print(resp proto.Message, t *table.Table, empty string) error {
	if a.isData() {
		return a.printData(resp)
	}
	return a.printTable(t, empty)
}

func (a *adminFlags) printTable(t *table.Table, empty string) error {
	if t.Len() == 0 {
		_, err := fmt.Println(empty)
		return err
	}
	return t.Print(os.Stdout, outputStyle(a.Output))
}

// outputStyle returns how to print tables to stdout. With -o wide, long values are not shortened.
func outputStyle(output string) table.Style {
	s := table.StyleFor(os.Stdout)
	if output == "wide" {
		s.Width = 0
	}
	return s
}

// printNote prints a line for users. It prints nothing if the output is data.
func (a *adminFlags) printNote(text string) error {
	if a.isData() {
		return nil
	}
	_, err := fmt.Println(text)
	return err
}
