//go:build apipage

package apipage

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

var (
	// A block "sh" must succeed. A block "console" has commands after "$ ", each followed by its output.
	codeBlock = regexp.MustCompile("(?ms)^```(sh|console)\n(.*?)^```")
	// A command is one line, unless it has a here-document or ends with a backslash.
	firstCommand = regexp.MustCompile(`^(.*<<END\n(?s:.*?)\nEND|(.*\\\n)*.*)\n`)
	prompt       = regexp.MustCompile(`(?m)^\$ `)
	blanks       = regexp.MustCompile(`[ \t]+`)
)

func TestPage(t *testing.T) {
	page, err := os.ReadFile("../../../docs/coordinator/api.md")
	rig.Check(t, err)
	python, err := os.ReadFile("../../../examples/python/README.md") // it continues the page
	rig.Check(t, err)
	node := rig.NewDev(t, nil)
	node.Start()
	startApplication(t, node)

	dir := t.TempDir()
	for _, folder := range []string{"api/admin/adminpb", "examples/python"} {
		rig.Check(t, os.CopyFS(filepath.Join(dir, folder), os.DirFS("../../../"+folder)))
	}
	local := strings.NewReplacer("127.0.0.1:9094", node.Settings["admin"], "~/", dir+"/", "/tmp/", dir+"/")
	shell := func(script string) *exec.Cmd {
		cmd := exec.Command("bash", "-ec", local.Replace(script))
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "KCOORD_TOKEN=", "PIP_COMPILE=false", "PIP_DISABLE_PIP_VERSION_CHECK=1")
		return cmd
	}

	for _, block := range codeBlock.FindAllStringSubmatch(string(page)+string(python), -1) {
		if block[1] == "sh" {
			rig.Output(t, shell(block[2]))
			continue
		}
		for _, step := range prompt.Split(block[2], -1)[1:] {
			command := firstCommand.FindString(step)
			got, _ := shell(command).CombinedOutput() // the page also shows refusals
			if want := step[len(command):]; !matches(want, string(got)) {
				t.Errorf("$ %s%s\nThe page shows:\n%s", command, got, want)
			}
		}
	}

	rig.Output(t, shell(`cd examples/python
		. ~/kcoord-venv/bin/activate
		pip install -q -r requirements-lint.txt
		ruff check client.py
		ruff format --diff client.py
		mypy --cache-dir /dev/null client.py`))
}

// startApplication runs the page's first two commands, and waits until the application is idle. It builds the program
// first, because `go run` would leave it running after the test.
func startApplication(t *testing.T, node *rig.Node) {
	program := filepath.Join(t.TempDir(), "exactly-once")
	rig.Output(t, exec.Command("go", "build", "-o", program, "../../../examples/exactly-once"))
	command := func(line string) *exec.Cmd {
		args := strings.Fields(strings.TrimPrefix(line, "go run ./examples/exactly-once "))
		return exec.Command(program, append([]string{"-broker", string(node.Address)}, args...)...)
	}
	setup, bill, _ := strings.Cut(rig.Examples(t, "docs/coordinator/api.md", "Make a first call", 2)[0], "\n")
	rig.Output(t, command(setup))
	rig.Background(t, "exactly-once", command(bill))

	shows := func(pattern string, args ...string) bool {
		out, err := node.Admin(args...)
		return err == nil && regexp.MustCompile(pattern).MatchString(out)
	}
	rig.Await(t, "the application has committed all orders", func() bool {
		return shows(`orders +0 +100 `, "offsets", "list", "billing") && shows("CompleteCommit", "txns", "describe", "billing-1")
	})
}

// matches ignores the width of blanks. In the page, a line with only "…" stands for any number of lines.
func matches(documented, got string) bool {
	pattern := strings.ReplaceAll(regexp.QuoteMeta(blanks.ReplaceAllString(documented, " ")), "…\n", `(.*\n)*`)
	return regexp.MustCompile("^" + pattern + "$").MatchString(blanks.ReplaceAllString(got, " "))
}
