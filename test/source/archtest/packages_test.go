package archtest

import (
	"bytes"
	"go/ast"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// product returns the packages of kcoord itself by their paths. It leaves out those for tests, examples and releases.
func product(t *testing.T) map[string]pkg {
	others := []string{
		"test/...", "examples/...", "packaging/...", "coordinator/group/internal/simulation",
		"api/kafka/access/accesstest", "api/kafka/internal/calltest", "internal/net/ssl/ssltest",
		"coordinator/shard/shardtest", "internal/diskspace/diskspacetest", "internal/panics/panicstest",
		"internal/codec/recordbin/recordtest", "storage/logtest", "internal/cluster/clustertest", "internal/net/tcptest",
	}
	all := map[string]pkg{}
	for _, p := range list(t) {
		if !matches(others, p.ImportPath) {
			all[strings.TrimPrefix(p.ImportPath, module)] = p
		}
	}
	return all
}

func TestEachPackageHasAFeature(t *testing.T) {
	_, table, _ := strings.Cut(pages(t)["docs/architecture.md"], "\n| Feature |")
	table, _, _ = strings.Cut(strings.TrimSpace(table), "\n\n")
	var homes []string
	for _, row := range strings.Split(table, "\n")[1:] {
		_, cells, _ := strings.Cut(row[1:], "|")
		for _, m := range codeSpan.FindAllStringSubmatch(cells, -1) {
			if slices.Contains(homes, m[1]) {
				t.Errorf("the table of features names %s twice", m[1])
			}
			homes = append(homes, m[1])
			if found, _ := filepath.Glob(filepath.Join(repository, strings.TrimSuffix(m[1], "/..."))); found == nil {
				t.Errorf("the table of features names %s, which does not exist", m[1])
			}
		}
	}
	for path := range product(t) {
		if !matches(homes, path) {
			t.Errorf("%s has no place in the table of features in docs/architecture.md", path)
		}
	}
}

// smallLines is the size below which a package with one importer needs a reason.
const smallLines = 200

// smallPackages says why each of them is not a file of its importer.
var smallPackages = map[string]string{
	"api/admin/internal/inprocess":     "it is a transport for any gRPC service, and knows nothing of kcoord",
	"api/kafka/internal/featureupdate": "like other handlers, it must not see the fields of a connection",
	"cmd/internal/server/processlog":   "it owns the process's stderr",
	"storage/internal/compactions":     "it has its own state, which pebble's goroutines share",
	"storage/internal/directio":        "it is a file with its own buffer, and only Linux has it",
	"storage/internal/spacefs":         "it is a file system below pebble, and must not know the log above",
}

func TestSmallPackagesHaveAReason(t *testing.T) {
	importers := map[string]int{}
	for _, p := range list(t) {
		for _, i := range p.Imports {
			importers[i]++
		}
	}
	unneeded := maps.Clone(smallPackages)
	for path, p := range product(t) {
		if importers[p.ImportPath] != 1 || linesOf(t, p) >= smallLines {
			continue
		}
		delete(unneeded, path)
		if smallPackages[path] == "" {
			t.Errorf("%s is small and has one importer: merge them, or add its reason to smallPackages", path)
		}
	}
	for path := range unneeded {
		t.Errorf("%s needs no reason: remove it from smallPackages", path)
	}
}

// linesOf counts the source for all platforms, without tests.
func linesOf(t *testing.T, p pkg) (lines int) {
	for _, name := range slices.Concat(p.GoFiles, p.IgnoredGoFiles) {
		source, err := os.ReadFile(filepath.Join(p.Dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(name, "_test.go") {
			lines += bytes.Count(source, []byte("\n"))
		}
	}
	return lines
}

// dialers lists the packages that may create a Kafka client or open a connection. Each one has its own timeouts and
// retries, so other packages ask through internal/cluster.
var dialers = []string{
	"api/admin", "api/controller", "api/kafka", "api/kafka/embedded", "api/kafka/upstream",
	"cmd/internal/cli/check", "cmd/internal/cli/offsets", "cmd/internal/cli/rollback", "cmd/internal/cli/demo", "api/admin/internal/topicinfo",
	"internal/net/localuser",
}

func TestFewPackagesDial(t *testing.T) {
	dial := regexp.MustCompile(`^(kgo\.New(Client|GroupTransactSession)|kadm\.NewOptClient|(net|tls)\.Dial(|er|TCP|Timeout|WithDialer))$`)
	dials := map[string]bool{}
	for path, p := range product(t) {
		for n := range p.nodes(t) {
			if name, is := n.(*ast.SelectorExpr); is && dial.MatchString(types.ExprString(name)) {
				dials[path] = true
			}
		}
		if dials[path] && !slices.Contains(dialers, path) {
			t.Errorf("%s opens its own connections: ask the brokers through internal/cluster", path)
		}
	}
	for _, path := range dialers {
		if !dials[path] {
			t.Errorf("%s opens no connections: remove it from dialers", path)
		}
	}
}
