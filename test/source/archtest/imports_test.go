package archtest

import (
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/kcoord/kcoord/"

// pkg describes a package, without its tests, in the format of `go list -json`.
type pkg struct {
	Dir            string
	ImportPath     string
	GoFiles        []string
	IgnoredGoFiles []string // files for other platforms or build tags
	Imports        []string
}

// rule limits the imports of some packages. A path that ends with "/..." includes all packages below it.
type rule struct {
	of    []string
	never []string
	only  []string // allowed packages of this module; nil: all
	std   bool     // no packages of other modules; the standard library is allowed
	why   string
}

// world lists packages that a state machine must not use.
var world = []string{"net/...", "os/...", "sync/...", "syscall", "context", "log/...", "math/rand/..."}

var rules = []rule{
	{
		of:    []string{"coordinator/group/...", "coordinator/txn", "coordinator/txn/state"},
		never: append([]string{"coordinator", "coordinator/shard", "coordinator/shard/shardtest", "storage/...", "api/...", "cmd/...", "internal/cluster/...", "internal/net/...", "internal/peer/...", "internal/wait"}, world...),
		why:   "state machines are deterministic: they see records and requests, but no disks, networks or other goroutines",
	},
	{of: []string{"coordinator/group/..."}, never: []string{"coordinator/txn/..."}, why: "groups and transactions are independent"},
	{
		of: []string{"coordinator/group/classic"}, only: []string{"coordinator/group/internal/kind", "coordinator/group/state", "coordinator/machine", "coordinator/internal/timerheap", "internal/codec/recordbin"},
		why: "a kind of groups gets all that it needs with each step, and does not know the state machine",
	},
	{of: []string{"coordinator/group/internal/..."}, never: []string{"coordinator/group", "coordinator/group/classic"}, why: "the kinds of groups are siblings, and do not know the state machine"},
	{of: []string{"coordinator/txn/..."}, never: []string{"coordinator/group/..."}, why: "groups and transactions are independent"},
	{of: []string{"coordinator/machine"}, only: []string{"storage"}, std: true, why: "the contract is a leaf"},
	{of: []string{"coordinator/shard/directory"}, only: []string{"storage"}, std: true, why: "state machines contain it"},
	{of: []string{"coordinator/internal/namefilter"}, only: []string{}, std: true, why: "the runner contains it"},
	{of: []string{"coordinator/shard"}, only: []string{"coordinator/machine", "coordinator/internal/namefilter", "storage", "internal/model/ownership", "internal/panics"}, why: "the runner depends only on the interfaces"},
	{
		of: []string{"coordinator/upgrade"}, only: []string{"coordinator/machine", "metadataversion", "storage", "internal/model/features", "internal/model/ownership", "internal/text/shell", "internal/text/table", "internal/wait"},
		why: "a version change sees shards through upgrade.Shard, whatever they store",
	},
	{of: []string{"coordinator"}, never: []string{"api/...", "cmd/...", "storage/pebblelog", "storage/memlog"}, why: "imports point down"},
	{of: []string{"storage"}, only: []string{}, std: true, why: "the contract is a leaf"},
	{of: []string{"storage/pebblelog", "storage/memlog"}, only: []string{"storage", "storage/recordbatch", "storage/internal/...", "internal/diskspace"}, why: "backends depend only on storage's interfaces"},
	{of: []string{"storage/quorum"}, only: []string{"storage", "storage/raftlog", "storage/internal/link", "internal/diskspace"}, why: "the quorum replicates bytes and does not know the coordinator"},
	{of: []string{"storage/raftlog"}, only: []string{"storage", "storage/pebblelog", "storage/internal/pebblecheck"}, why: "a replica's disk knows neither the network nor the coordinator"},
	{of: []string{"storage/recordbatch"}, only: []string{"storage"}, why: "record batches are bytes in, bytes out"},
	{of: []string{"api/...", "cmd/...", "coordinator/...", "internal/...", "storage/pebblelog"}, never: []string{"hash/crc32"}, why: "only storage/recordbatch reads and writes record batches"},
	{of: []string{"groupmeta", "txnlog"}, only: []string{"internal/codec/recordbin"}, std: true, why: "codecs are leaves"},
	{of: []string{"api/..."}, never: []string{"cmd/...", "storage/pebblelog", "storage/memlog", "coordinator/shard", "coordinator/group/state"}, why: "the API uses the node, not the packages below it"},
	{of: []string{"cmd/internal/downgrades/..."}, never: []string{"cmd/internal/server", "cmd/internal/cli/...", "storage/pebblelog", "storage/memlog", "coordinator/shard", "coordinator/group/state"}, why: "the server and the commands share the guards, which use only the node"},
	{
		of:    []string{"api/kafka/internal/..."},
		never: []string{"net", "api/kafka/proxy", "api/kafka/internal/groups", "api/kafka/internal/offsets", "api/kafka/internal/txns"},
		why:   "handlers see a connection only through package call, and do not know each other",
	},
	{of: []string{"api/kafka/internal/workarounds"}, only: []string{}, never: []string{"net/...", "os/...", "context"}, why: "workarounds only decide, and the connection acts"},
	{of: []string{"api/kafka/wire"}, only: []string{"internal/net/bulk", "internal/codec/recordbin", "internal/net/shortio", "internal/net/splice"}, why: "the protocol's encoding knows neither connections nor the coordinator"},
	{
		of: []string{"api/kafka/proxy"}, only: []string{"api/kafka/access", "api/kafka/wire", "api/kafka/upstream", "api/kafka/internal/firstbatch", "coordinator/txn", "coordinator/txn/state", "storage/recordbatch", "internal/model/entity", "internal/net/heldsocket", "internal/net/recvbuf", "internal/model/ownership"},
		why: "the proxy gets a reader and a writer from the client's connection, which owns the order of responses",
	},
	{of: []string{"api/controller"}, only: []string{"api/audit", "api/internal/exchange", "api/internal/liveness", "api/kafka/access", "api/kafka/hostacl", "api/kafka/wire", "internal/net/ssl", "internal/net/localuser", "internal/panics", "storage/quorum"}, why: "the quorum port works without a coordinator"},
	{of: []string{"internal/net/ssl"}, only: []string{"internal/net/bulk", "internal/net/nowait", "internal/net/strangers", "internal/text/textfile"}, why: "all listeners and clients share it"},
	{of: []string{"api/leader"}, only: []string{"coordinator", "coordinator/group", "coordinator/txn", "internal/model/features", "internal/model/ownership", "internal/panics", "internal/peer/relay", "internal/wait"}, std: true, why: "a session needs only a connection and the coordinator's requests"},
	{of: []string{"api/kafka/...", "coordinator/..."}, never: []string{"storage/quorum/...", "storage/raftlog", "api/controller", "api/leader"}, why: "only cmd/internal/server connects them to a quorum"},
	{of: []string{"api/...", "coordinator/...", "storage/...", "cmd/internal/config", "cmd/internal/datafolder"}, never: []string{"cmd/internal/server"}, why: "the server puts the parts together"},
	{of: []string{"api/admin/internal/...", "cmd/internal/downgrades/..."}, never: []string{"api/admin/adminpb"}, why: "decisions read plain types, and api/admin converts the messages"},
	{of: []string{"internal/model/clients"}, only: []string{}, std: true, why: "the Kafka listener and the admin API share it"},
	{of: []string{"api/kafka/internal/legacy"}, only: []string{"api/kafka/access", "api/kafka/wire", "storage/recordbatch"}, why: "a translation sees only requests and responses"},
	{of: []string{"api/client"}, only: []string{"api/admin/adminpb"}, why: "other programs import it, so it must not depend on the server"},
	{of: []string{"cmd/internal/config"}, only: []string{"internal/net/ssl", "internal/cluster/login", "internal/cluster/brokersettings", "cmd/internal/config/properties", "cmd/internal/config/timearg", "internal/text/suggest", "internal/text/yamltext", "internal/topicregex", "internal/extras/lag", "internal/extras/lag/diagnosis", "internal/model/membercheck", "coordinator/group", "coordinator/txn", "internal/text/textfile"}, why: "settings are only data"},
	{
		of: []string{"cmd/internal/cli/...", "cmd/internal/extras/history"},
		never: []string{
			"cmd/internal/server", "cmd/internal/cli/backups", "cmd/internal/cli/groups", "cmd/internal/cli/logs", "cmd/internal/cli/offsets",
			"cmd/internal/cli/quorum", "cmd/internal/cli/txns", "cmd/internal/cli/versions",
		},
		why: "families of commands share only package cli, and reach a server through its admin API",
	},
}

// exempt lists packages that the patterns in rule.never do not forbid. Package storage is one of them, because records
// and state machines use its types.
var exempt = []string{"storage"}

func TestImportRules(t *testing.T) {
	all := list(t)
	for _, r := range rules {
		for _, p := range all {
			if !matches(r.of, p.ImportPath) {
				continue
			}
			for _, i := range p.Imports {
				if violation := r.violation(i); violation != "" {
					t.Errorf("%s imports %s: %s: %s", p.ImportPath, i, violation, r.why)
				}
			}
		}
	}
}

// TestPatternsMatch fails for a pattern that matches no package. After a package has moved, its rule would otherwise
// check nothing.
func TestPatternsMatch(t *testing.T) {
	patterns := slices.Concat(timeless, exempt)
	for _, r := range rules {
		if len(r.of) == 0 {
			t.Errorf("the rule %q applies to no package", r.why)
		}
		patterns = slices.Concat(patterns, r.of, r.never, r.only)
	}
	all := slices.Concat(list(t), listPattern(t, "std"))
	for _, pattern := range slices.Compact(slices.Sorted(slices.Values(patterns))) {
		if !slices.ContainsFunc(all, func(p pkg) bool { return matches([]string{pattern}, p.ImportPath) }) {
			t.Errorf("%s matches no package: correct or remove it", pattern)
		}
	}
}

func (r rule) violation(path string) string {
	ours, inside := strings.CutPrefix(path, module)
	switch {
	case matches(r.never, path) && !slices.Contains(exempt, ours):
		return "forbidden import"
	case r.only != nil && inside && !matches(r.only, path):
		return "allowed packages of this module: " + strings.Join(r.only, ", ")
	case r.std && !inside && strings.Contains(strings.Split(path, "/")[0], "."):
		return "only the standard library is allowed besides these"
	}
	return ""
}

func TestRulesRefuse(t *testing.T) {
	for _, tc := range []struct{ of, imports string }{
		{"coordinator/group", "net/http"}, {"coordinator/group/state", "sync"}, {"coordinator/group", module + "storage/memlog"},
		{"coordinator/machine", "github.com/rs/zerolog"}, {"coordinator/shard", module + "coordinator/group"},
		{"coordinator/upgrade", module + "coordinator"}, {"api/kafka", module + "storage/pebblelog"}, {"api/kafka/wire", module + "api/kafka"},
		{"api/kafka/proxy", module + "api/kafka"}, {"coordinator/group/classic", module + "coordinator/group"},
	} {
		refused := slices.ContainsFunc(rules, func(r rule) bool { return matches(r.of, tc.of) && r.violation(tc.imports) != "" })
		if !refused {
			t.Errorf("%s may import %s", tc.of, tc.imports)
		}
	}
}

// matches reports whether the path of a package matches one of the patterns. The path may begin with the module's name.
func matches(patterns []string, path string) bool {
	path = strings.TrimPrefix(path, module)
	for _, p := range patterns {
		base, below := strings.CutSuffix(p, "/...")
		if path == base || below && strings.HasPrefix(path, base+"/") {
			return true
		}
	}
	return false
}

// timeless lists the packages that get the time as an argument. clockFunctions lists the functions of package time that
// they must not use.
var (
	timeless       = []string{"api/kafka/internal/workarounds", "coordinator/group/...", "coordinator/machine", "coordinator/txn", "coordinator/txn/state", "groupmeta", "txnlog"}
	clockFunctions = []string{"Now", "Since", "Until", "After", "AfterFunc", "Sleep", "Tick", "NewTimer", "NewTicker"}
)

func TestStateMachinesUseNoClock(t *testing.T) {
	for _, p := range list(t) {
		if !matches(timeless, p.ImportPath) {
			continue
		}
		for _, name := range p.GoFiles {
			fset := token.NewFileSet()
			f, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(f, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.GoStmt:
					t.Errorf("%s: a state machine starts a goroutine", fset.Position(n.Pos()))
				case *ast.SelectorExpr:
					if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains(clockFunctions, n.Sel.Name) {
						t.Errorf("%s: time.%s: pass the time as an argument", fset.Position(n.Pos()), n.Sel.Name)
					}
				}
				return true
			})
		}
	}
}

// modulePackages caches the result of list, because go list is slow.
var modulePackages []pkg

// list returns the module's packages.
func list(t *testing.T) []pkg {
	t.Helper()
	if modulePackages == nil {
		modulePackages = listPattern(t, module+"...")
	}
	return slices.Clone(modulePackages)
}

func listPattern(t *testing.T, pattern string) []pkg {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=Dir,ImportPath,GoFiles,IgnoredGoFiles,Imports", pattern)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var all []pkg
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p pkg
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
}
