package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"regexp"
	"slices"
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
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/text/table"
)

// DefaultAdmin is where kcoord dev opens the admin API. Commands expect it there too, unless InstalledAdmin differs.
const DefaultAdmin = "127.0.0.1:9094"

// AdminFlags are the flags of all commands that call the admin API of a running kcoord. A command that supports only one output
// format sets the kong variable only_output to that format.
type AdminFlags struct {
	Admin  string `placeholder:"HOST:PORT" env:"KCOORD_ADMIN" default:"${admin}" help:"Address of kcoord's admin API. If it needs a token, put that into KCOORD_TOKEN. Default address: ${default}."`
	Output string `short:"o" enum:"${only_output=table,wide,json,yaml}" default:"${only_output=table}" help:"Output format: ${only_output=table (as wide as the terminal), wide, json or yaml}."`
	Config string `placeholder:"FILE" help:"File with kcoord's settings in YAML. It gives the address and the certificate of the admin API. --admin and KCOORD_ADMIN override that address."`
	tlsFlags

	hasAdminFlag  bool // --admin is on the command line
	hasReadConfig bool
	serverSSL     ssl.Settings // admin.ssl.* of the server, if its settings are known
}

// AfterApply passes the flags to the Run methods of subcommands.
func (a *AdminFlags) AfterApply(c *kong.Context) error {
	a.hasAdminFlag = slices.ContainsFunc(c.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == "admin" })
	c.Bind(a)
	caller.Store(a)
	return nil
}

// CallTimeout limits a call of the admin API. kcoord responds in milliseconds, the broker in a few seconds or not at
// all.
const CallTimeout = 30 * time.Second

// API is the client of the admin API.
type API struct {
	adminpb.GroupsClient
	adminpb.OffsetsClient
	adminpb.NodeClient
	adminpb.StatusClient
	adminpb.TransactionsClient
	adminpb.VersionsClient
	adminpb.ClientsClient
	adminpb.SettingsClient
	adminpb.QuorumClient
	adminpb.BackupsClient
	adminpb.MovesClient
	adminpb.HistoryClient
	adminpb.RecordsClient
	adminpb.LagsClient
	adminpb.ProducersClient
	adminpb.MemberChecksClient
	adminpb.CuresClient
}

// WatchesOnly reports whether the server is known to be a kcoord watch.
func (a API) WatchesOnly(ctx context.Context) bool {
	node, _ := Call(ctx, a.DescribeNode, &adminpb.DescribeNodeRequest{})
	return node.GetWatchesOnly()
}

// CallAPI runs f with a client of the admin API. f must return within CallTimeout.
func (a *AdminFlags) CallAPI(ctx context.Context, f func(context.Context, API) error) error {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	return a.StreamAPI(ctx, f)
}

// Call makes one call with its own CallTimeout. It is for commands that make too many calls to share one timeout.
func Call[Req, Resp any](ctx context.Context, method func(context.Context, Req, ...grpc.CallOption) (Resp, error), req Req, options ...grpc.CallOption) (Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	return method(ctx, req, options...)
}

// StreamAPI is like CallAPI, but has no time limit.
func (a *AdminFlags) StreamAPI(ctx context.Context, f func(context.Context, API) error) error {
	if err := a.readConfig(); err != nil {
		return err
	}
	if _, err := installedAdmin(); err != nil && a.Admin == "" {
		return err
	}
	if !IsHostPort(a.Admin) {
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
	return a.ConvertError(f(ctx, NewAPI(conn)))
}

// NewAPI returns the clients of all services.
func NewAPI(conn grpc.ClientConnInterface) API {
	return API{
		adminpb.NewGroupsClient(conn), adminpb.NewOffsetsClient(conn), adminpb.NewNodeClient(conn), adminpb.NewStatusClient(conn), adminpb.NewTransactionsClient(conn),
		adminpb.NewVersionsClient(conn), adminpb.NewClientsClient(conn), adminpb.NewSettingsClient(conn), adminpb.NewQuorumClient(conn), adminpb.NewBackupsClient(conn),
		adminpb.NewMovesClient(conn), adminpb.NewHistoryClient(conn), adminpb.NewRecordsClient(conn), adminpb.NewLagsClient(conn),
		adminpb.NewProducersClient(conn), adminpb.NewMemberChecksClient(conn), adminpb.NewCuresClient(conn),
	}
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

// silentServer matches the errors that gRPC returns if setting up a connection times out.
var silentServer = regexp.MustCompile(`^connection error: .*(server preface|handshake failed): .*(use of closed network connection|deadline exceeded|i/o timeout)`)

// ConvertError converts a gRPC error to an error with a message for users and the right exit code. Other errors are
// returned unchanged.
func (a *AdminFlags) ConvertError(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	message := errors.New(s.Message())
	switch s.Code() {
	case codes.Unavailable: // gRPC wrote the message if it matches a pattern below; otherwise kcoord wrote it
		if silentServer.MatchString(s.Message()) {
			return fmt.Errorf("%s accepts connections but does not respond: check that kcoord listens there, and that it is not frozen or overloaded", a.Admin)
		}
		if err := a.handshakeError(s.Message()); err != nil {
			return err
		}
		switch text := s.Message(); {
		case strings.Contains(text, "reading server preface"), strings.HasPrefix(text, "write tcp"):
			return usererror.Errorf("%s is not the admin API of a kcoord: set its address with --admin, or add --tls-ca if it uses TLS", a.Admin)
		case strings.HasPrefix(text, "dns: "):
			return usererror.Errorf("cannot look up the host of %s: check the name server, or give this command an IP address with --admin", a.Admin)
		case strings.Contains(text, "resolver error"), strings.Contains(text, "connect") && strings.Contains(text, "transport"):
			return usererror.Errorf("no kcoord responds on %s: start it with --admin %s, or give this command another address with --admin", a.Admin, a.Admin)
		case strings.HasPrefix(text, "error reading from server"), strings.Contains(text, "closing transport"):
			return fmt.Errorf("the connection to kcoord on %s broke before it responded: check whether the change was made when kcoord runs again", a.Admin)
		}
	case codes.Unimplemented:
		if admin.IsOldLeader(err) {
			return usererror.Mark(message)
		}
		return usererror.Errorf("%s is not the admin API of a kcoord, or kcoord has another version than this command: %w", a.Admin, message)
	case codes.DeadlineExceeded:
		return fmt.Errorf("kcoord on %s did not respond within %s: if the command changes something, check later whether the change was made", a.Admin, CallTimeout)
	case codes.InvalidArgument, codes.NotFound, codes.Unauthenticated, codes.PermissionDenied:
		return usererror.Mark(message)
	case codes.FailedPrecondition:
		if a.IsData() {
			for _, d := range s.Details() {
				if m, ok := d.(proto.Message); ok {
					if err := a.PrintData(m); err != nil {
						return err
					}
				}
			}
		}
		return Refuse(message)
	}
	return message
}

// Print prints a response as data or as table t. If the table has no rows, it prints the given message instead.
func (a *AdminFlags) Print(resp proto.Message, t *table.Table, empty string) error {
	if a.IsData() {
		return a.PrintData(resp)
	}
	return a.PrintTable(t, empty)
}

// PrintTable prints a table. If the table has no rows, it prints the given message instead.
func (a *AdminFlags) PrintTable(t *table.Table, empty string) error {
	if t.Len() == 0 {
		_, err := fmt.Println(empty)
		return err
	}
	return t.Print(os.Stdout, OutputStyle(a.Output))
}

// OutputStyle returns how to print tables to stdout. With -o wide, long values are not shortened.
func OutputStyle(output string) table.Style {
	s := table.StyleFor(os.Stdout)
	if output == "wide" {
		s.Width = 0
	}
	return s
}

// PrintNote prints a line for users. It prints nothing if the output format is JSON or YAML.
func (a *AdminFlags) PrintNote(text string) error {
	if a.IsData() {
		return nil
	}
	_, err := fmt.Println(Advice(text))
	return err
}
