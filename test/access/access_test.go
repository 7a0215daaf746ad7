//go:build kafka

package access

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// A role includes the lower ones.
type role int

const (
	anyone role = iota
	read
	write
)

// The three tables list each way in. TestWaysIn fails if kcoord has another one.
var (
	ports = map[string]string{
		"listen":         "whoever the brokers admit: see test/securitytest",
		"gateway.listen": "the same",
		"admin":          "see calls",
		"http":           "see routes",
		"quorum.listen":  "operators; with TLS, see TestRightsOnTheQuorumPort in test/securitytest",
	}
	routes = []struct {
		pattern, example string
		needs            role
	}{
		{"GET /livez", "/livez", anyone},
		{"GET /readyz", "/readyz", anyone},
		{"GET /metrics", "/metrics", read},
		{"/debug/pprof/", "/debug/pprof/goroutine", read},
		{"/debug/pprof/profile", "/debug/pprof/profile?seconds=1", read},
		{"/debug/pprof/symbol", "/debug/pprof/symbol", read},
		{"/debug/pprof/trace", "/debug/pprof/trace?seconds=0.01", read},
		{"GET /{$}", "/", read},
		{"GET /group", "/group?id=a", read},
		{"GET /records", "/records?group=a", read},
		{"GET /events", "/events", read},
		{"GET /transactions", "/transactions", read},
		{"GET /versions", "/versions", read},
		{"GET /", "/page.js", read},
	}
	calls = map[role]string{
		read: `Check List Watch ServerReflectionInfo DescribeNode DescribeStatus ListClients ListOldClients
			ListGroups DescribeGroups WatchGroup ListQuarantined ListOffsets PlanOffsets CheckOffsets PlanCure PlanDismissal
			ListGroupEvents ListEvents ListDeletedGroups PlanRestore PlanRestores SurveyGroups ListGroupLag ListMemberChecks PlanMoves
			DescribeQuorum ListRecords ListTransactions DescribeTransactions PlanAbort PlanCommit ListInDoubt FindHanging ExplainTransaction
			ListQuarantinedTransactions ListFences ListOpenTransactions DescribeVersions PlanDowngrade`,
		write: `DeleteGroup ApplyOffsets SaveBackup ApplyCure ApplyDismissal ApplyMoves ResumeMirror AddVoter RemoveVoter TransferLeadership
			ReloadSettings ApplyAbort ApplyCommit CommitHanging SendOffsetsToTransaction Downgrade Upgrade`,
	}
)

// The users exist on each Debian. kcoord runs as daemon.
const root, daemon, nobody = 0, 1, 65534

type visitor struct {
	user  int
	token string
}

// dial opens a socket that belongs to the visitor's user.
func (v visitor) dial(ctx context.Context, _, address string) (net.Conn, error) {
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) (err error) {
		_ = c.Control(func(fd uintptr) { err = syscall.Fchown(int(fd), v.user, -1) })
		return err
	}}
	return dialer.DialContext(ctx, "tcp", address)
}

func (v visitor) connect(t *testing.T, n *rig.Node) (context.Context, *grpc.ClientConn) {
	conn, err := grpc.NewClient("passthrough:///"+n.Settings["admin"], grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return v.dial(ctx, "", address) }))
	rig.Check(t, err)
	t.Cleanup(func() { conn.Close() })
	return metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+v.token), conn
}

func (v visitor) mayGet(t *testing.T, n *rig.Node, path string, change ...func(*http.Request)) bool {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Settings["http"]+path, nil)
	rig.Check(t, err)
	req.Header.Set("Authorization", "Bearer "+v.token)
	for _, c := range change {
		c(req)
	}
	resp, err := (&http.Transport{DialContext: v.dial, DisableKeepAlives: true}).RoundTrip(req)
	rig.Check(t, err)
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode != http.StatusUnauthorized && resp.StatusCode != http.StatusForbidden
}

// mayCall sends no request, so the call changes nothing. Only Upgrade needs one, because its dry run needs no more than read.
func mayCall(ctx context.Context, t *testing.T, conn *grpc.ClientConn, method string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	call, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	rig.Check(t, err)
	if method == adminpb.Versions_Upgrade_FullMethodName {
		_ = call.SendMsg(&adminpb.UpgradeRequest{To: "?"}) // an error fails RecvMsg too
	}
	_ = call.CloseSend()
	code := status.Code(call.RecvMsg(new(adminpb.DescribeNodeResponse)))
	return code != codes.Unauthenticated && code != codes.PermissionDenied
}

// start starts the only voter of a quorum as the user daemon, and returns the secrets of its tokens.
func start(t *testing.T, settings rig.Settings, roles ...string) (n *rig.Node, tokens map[string]string) {
	if os.Geteuid() != 0 {
		t.Fatal("the test needs root")
	}
	broker := rig.NewDev(t, nil)
	broker.Start()
	folder, err := os.MkdirTemp("", "kcoord-access-") // other users cannot enter the folders of t.TempDir
	rig.Check(t, err)
	t.Cleanup(func() { os.RemoveAll(folder) })
	n = rig.NewNode(t, rig.Merge(rig.Settings{
		"upstream": string(broker.Address), "gateway.listen": "0=" + freeport.Address(), "data": filepath.Join(folder, "data"),
	}, settings))
	rig.QuorumOf(n)
	tokens = map[string]string{}
	for _, role := range roles {
		n.Settings["admin.tokens.file"] = filepath.Join(folder, "tokens")
		tokens[role] = strings.TrimSpace(rig.Output(t, exec.Command(rig.Executable(t), "token", "create", role, role, "--file", n.Settings["admin.tokens.file"])))
	}
	n.Format("--standalone")
	n.Start()
	n.Stop()
	n.Executable = filepath.Join(folder, "kcoord")
	rig.Output(t, exec.Command("sh", "-ec", `cp "$1" "$2"; chown -R daemon "$3"; chmod 755 "$2" "$3" "$3/data" "$3/data/coordinator"`, "sh", rig.Executable(t), n.Executable, folder))
	n.Wrapper = []string{"setpriv", "--reuid=daemon", "--regid=daemon", "--clear-groups", "--pdeathsig=keep"}
	n.Start()
	return n, tokens
}

var secured = rig.Settings{"authorization.enable": "true"}

func TestWaysIn(t *testing.T) {
	for name, c := range map[string]struct {
		tokens      []string
		ofOperators role
	}{
		"no tokens":            {nil, write},
		"a token for a reader": {[]string{"read"}, write},
		"tokens for all":       {[]string{"read", "write"}, anyone},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, tokens := start(t, secured, c.tokens...)
			visitors := map[visitor]role{{root, ""}: c.ofOperators, {daemon, ""}: c.ofOperators, {nobody, ""}: anyone, {nobody, "wrong"}: anyone}
			for name, token := range tokens {
				visitors[visitor{nobody, token}] = map[string]role{"read": read, "write": write}[name]
			}
			for v, has := range visitors {
				for _, r := range routes {
					if got := v.mayGet(t, n, r.example); got != (has >= r.needs) {
						t.Errorf("%+v may get %s: %t", v, r.example, got)
					}
				}
				ctx, conn := v.connect(t, n)
				for method, needs := range rolesOfCalls(t) {
					if got := mayCall(ctx, t, conn, method); got != (has >= needs) {
						t.Errorf("%+v may call %s: %t", v, method, got)
					}
				}
			}
			checkPorts(t, n)
		})
	}
}

func rolesOfCalls(t *testing.T) map[string]role {
	roles := map[string]role{}
	for service, info := range admin.New(admin.Options{}).GetServiceInfo() {
		for _, m := range info.Methods {
			method := "/" + service + "/" + m.Name
			for needs, names := range calls {
				if slices.Contains(strings.Fields(names), m.Name) {
					roles[method] = needs
				}
			}
			if roles[method] == anyone {
				t.Fatalf("%s has no row in the table calls", method)
			}
		}
	}
	return roles
}

func checkPorts(t *testing.T, n *rig.Node) {
	process, err := procfs.NewProc(n.PID())
	rig.Check(t, err)
	files, err := process.FileDescriptorTargets()
	rig.Check(t, err)
	proc, err := procfs.NewDefaultFS()
	rig.Check(t, err)
	v4, err := proc.NetTCP() //nolint:staticcheck // as in package localuser
	rig.Check(t, err)
	v6, _ := proc.NetTCP6() //nolint:staticcheck // IPv6 may be off
	const listening = 10
	for _, s := range append(v4, v6...) {
		hasPort := func(setting string) bool {
			return strings.HasSuffix(n.Settings[setting], ":"+strconv.FormatUint(s.LocalPort, 10))
		}
		if s.St == listening && slices.Contains(files, fmt.Sprintf("socket:[%d]", s.Inode)) && !slices.ContainsFunc(slices.Collect(maps.Keys(ports)), hasPort) {
			t.Errorf("port %d has no row in the table ports", s.LocalPort)
		}
	}
}

// A ServeMux does not list its routes, so this test reads the source.
func TestEachRouteHasARow(t *testing.T) {
	found := map[string]bool{}
	route := regexp.MustCompile(`\.Handle(?:Func)?\("([^"]*)"`)
	rig.Check(t, filepath.WalkDir("../../cmd", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		for _, match := range route.FindAllSubmatch(source, -1) {
			found[string(match[1])] = true
		}
		return err
	}))
	listed := map[string]bool{}
	for _, r := range routes {
		listed[r.pattern] = true
	}
	if !maps.Equal(found, listed) {
		t.Errorf("the source has the routes %q, and the table has %q", slices.Sorted(maps.Keys(found)), slices.Sorted(maps.Keys(listed)))
	}
}

func TestQuorumPortWithoutTLS(t *testing.T) {
	t.Parallel()
	n, _ := start(t, rig.Settings{"authorization.enable": "false"})
	for v, want := range map[visitor]error{{daemon, ""}: nil, {nobody, ""}: kerr.ClusterAuthorizationFailed} {
		client, err := kgo.NewClient(kgo.SeedBrokers(string(n.QuorumPort())), kgo.Dialer(v.dial), kgo.DisableClientMetrics())
		rig.Check(t, err)
		resp, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(t.Context(), client.SeedBrokers()[0])
		client.Close()
		rig.Check(t, err)
		if isRefused := resp.ErrorCode == kerr.ClusterAuthorizationFailed.Code; isRefused != (want != nil) {
			t.Errorf("the tool of %+v gets error %d", v, resp.ErrorCode)
		}
	}
	node, err := visitor{user: nobody}.dial(t.Context(), "", string(n.QuorumPort()))
	rig.Check(t, err)
	defer node.Close()
	_, err = io.WriteString(node, "\xffKQ\x01")
	rig.Check(t, err)
	n.AwaitLog("the other side is not a node of the quorum: run all nodes as the same user")
}

// An operator's browser may show any site, and a proxy may run as root.
func TestOperatorsLendNoRights(t *testing.T) {
	t.Parallel()
	n, _ := start(t, secured)
	for name, change := range map[string]func(*http.Request){
		"another site's name": func(r *http.Request) { r.Host = "site.example" },
		"a proxy":             func(r *http.Request) { r.Header.Set("X-Forwarded-For", "192.0.2.7") },
	} {
		for _, r := range routes {
			if got := (visitor{user: root}).mayGet(t, n, r.example, change); got != (r.needs == anyone) {
				t.Errorf("%s may get %s: %t", name, r.example, got)
			}
		}
	}
}

func TestMetricsOfASecuredWatch(t *testing.T) {
	t.Parallel()
	broker := rig.NewDev(t, nil)
	broker.Start()
	http := freeport.Address()
	rig.Background(t, "watch", exec.Command(rig.Executable(t), "watch", "--upstream", string(broker.Address), "--data", t.TempDir(),
		"--admin", freeport.Address(), "--http", http, "--set", "authorization.enable=true"))
	n := &rig.Node{Settings: rig.Settings{"http": http}}
	rig.Retry(t, "the watch", func() error { return n.Probe("/readyz") })
	if (visitor{user: nobody}).mayGet(t, n, "/metrics") {
		t.Error("the metrics are open")
	}
}

func TestMetricsWithoutACLsAreOpen(t *testing.T) {
	t.Parallel()
	n, _ := start(t, nil)
	for began := time.Now(); !(visitor{user: nobody}).mayGet(t, n, "/metrics"); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > time.Minute { // they are closed until the broker has said that it has no authorizer
			t.Fatal("the metrics need a token")
		}
	}
	if (visitor{user: nobody}).mayGet(t, n, "/debug/pprof/goroutine") {
		t.Error("the profiles are open too")
	}
}

// start leaves the folder of the log open, as an earlier release did.
func TestDataIsPrivate(t *testing.T) {
	t.Parallel()
	n, _ := start(t, nil)
	rig.Check(t, filepath.Walk(n.Data(), func(path string, info fs.FileInfo, err error) error {
		if err == nil && path != n.Data() && info.Mode()&0o077 != 0 {
			t.Errorf("%s has the mode %s", path, info.Mode())
		}
		return nil // kcoord may have removed the file meanwhile
	}))
}

// A private mount gives kcoord a group with a member.
func TestMemberOfTheGroup(t *testing.T) {
	t.Parallel()
	n, _ := start(t, nil)
	ctx, conn := visitor{user: nobody}.connect(t, n)
	_, err := adminpb.NewSettingsClient(conn).ReloadSettings(ctx, &adminpb.ReloadSettingsRequest{})
	rig.Expect(t, fmt.Sprint(err), `the user "nobody" may not use this kcoord: use sudo, or add the user to the group daemon`)

	n.Stop()
	groups := filepath.Join(filepath.Dir(n.Data()), "group")
	rig.Check(t, os.WriteFile(groups, []byte("daemon:x:1:nobody\n"), 0o644))
	n.Wrapper = append([]string{"unshare", "--mount", "sh", "-ec", `mount --bind "$0" /etc/group; exec "$@"`, groups}, n.Wrapper...)
	n.Start()
	ctx, conn = visitor{user: nobody}.connect(t, n)
	_, err = adminpb.NewSettingsClient(conn).ReloadSettings(metadata.AppendToOutgoingContext(ctx, admin.UserKey, "boss"), &adminpb.ReloadSettingsRequest{})
	rig.Check(t, err)
	n.AwaitLog(`"user":"nobody"`)
}
