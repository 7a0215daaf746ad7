//go:build kafka

package access

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/metadata"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// The users exist on each Debian. kcoord runs as daemon.
const root, daemon, nobody = 0, 1, 65534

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
		ofOperators Role
	}{
		"no tokens":            {nil, Write},
		"a token for a reader": {[]string{"read"}, Write},
		"tokens for all":       {[]string{"read", "write"}, Anyone},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, tokens := start(t, secured, c.tokens...)
			visitors := map[Visitor]Role{{User: root}: c.ofOperators, {User: daemon}: c.ofOperators, {User: nobody}: Anyone, {User: nobody, Token: "wrong"}: Anyone}
			for name, token := range tokens {
				visitors[Visitor{User: nobody, Token: token}] = map[string]Role{"read": Read, "write": Write}[name]
			}
			for v, has := range visitors {
				v.TryRoutes(t, n.Settings["http"], has)
				v.TryCalls(t, n.Settings["admin"], has)
			}
			checkPorts(t, n)
		})
	}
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
	rig.Check(t, filepath.WalkDir("../../../cmd", func(path string, _ fs.DirEntry, err error) error {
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
	for v, want := range map[Visitor]error{{User: daemon}: nil, {User: nobody}: kerr.ClusterAuthorizationFailed} {
		client, err := kgo.NewClient(kgo.SeedBrokers(string(n.QuorumPort())), kgo.Dialer(v.Dial), kgo.DisableClientMetrics())
		rig.Check(t, err)
		resp, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(t.Context(), client.SeedBrokers()[0])
		client.Close()
		rig.Check(t, err)
		if isRefused := resp.ErrorCode == kerr.ClusterAuthorizationFailed.Code; isRefused != (want != nil) {
			t.Errorf("the tool of %+v gets error %d", v, resp.ErrorCode)
		}
	}
	node, err := Visitor{User: nobody}.Dial(t.Context(), "", string(n.QuorumPort()))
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
			if got := (Visitor{User: root}).mayGet(t, n.Settings["http"], r.example, change); got != (r.needs == Anyone) {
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
	if (Visitor{User: nobody}).mayGet(t, n.Settings["http"], "/metrics") {
		t.Error("the metrics are open")
	}
}

func TestMetricsWithoutACLsAreOpen(t *testing.T) {
	t.Parallel()
	n, _ := start(t, nil)
	for began := time.Now(); !(Visitor{User: nobody}).mayGet(t, n.Settings["http"], "/metrics"); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > time.Minute { // they are closed until the broker has said that it has no authorizer
			t.Fatal("the metrics need a token")
		}
	}
	if (Visitor{User: nobody}).mayGet(t, n.Settings["http"], "/debug/pprof/goroutine") {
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
	ctx, conn := Visitor{User: nobody}.connect(t, n.Settings["admin"])
	_, err := adminpb.NewSettingsClient(conn).ReloadSettings(ctx, &adminpb.ReloadSettingsRequest{})
	rig.Expect(t, fmt.Sprint(err), `the user "nobody" may not use this kcoord: use sudo, or add the user to the group daemon`)

	n.Stop()
	groups := filepath.Join(filepath.Dir(n.Data()), "group")
	rig.Check(t, os.WriteFile(groups, []byte("daemon:x:1:nobody\n"), 0o644))
	n.Wrapper = append([]string{"unshare", "--mount", "sh", "-ec", `mount --bind "$0" /etc/group; exec "$@"`, groups}, n.Wrapper...)
	n.Start()
	ctx, conn = Visitor{User: nobody}.connect(t, n.Settings["admin"])
	_, err = adminpb.NewSettingsClient(conn).ReloadSettings(metadata.AppendToOutgoingContext(ctx, admin.UserKey, "boss"), &adminpb.ReloadSettingsRequest{})
	rig.Check(t, err)
	n.AwaitLog(`"user":"nobody"`)

	rig.Check(t, os.WriteFile(groups, []byte("daemon:x:1:\n"), 0o644))
	_, err = adminpb.NewSettingsClient(conn).ReloadSettings(ctx, &adminpb.ReloadSettingsRequest{})
	rig.Expect(t, fmt.Sprint(err), "may not use this kcoord") // on the same connection
}

// In a user namespace, the kernel reports each unmapped user as nobody.
func TestUsersOutsideTheNamespace(t *testing.T) {
	t.Parallel()
	n, _ := start(t, nil)
	n.Stop()
	n.Wrapper = append(n.Wrapper, "unshare", "--user", "--map-user=65534", "--map-group=65534")
	n.Start()
	const bin = 2
	Visitor{User: bin}.TryCalls(t, n.Settings["admin"], Anyone)
}
