//go:build heavy

package citest

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	resultsFile = ".ci/results.tsv"
	second      = "second, with a comma" // the name of a step
)

// script stands for .ci/full. Its argument is the last function that it calls.
const script = `
set -uo pipefail
action=$1
shift
. .ci/steps.sh && . .ci/commands.sh && . .ci/resume.sh
step 'first' true
step 'second, with a comma' eval "${SECOND:-true}"
step 'third' true
$action
`

// checkout is a repository with the scripts, a release, and one commit after that release.
type checkout struct {
	t             *testing.T
	dir           string
	release, head string
}

func newCheckout(t *testing.T) *checkout {
	t.Parallel()
	c := &checkout{t: t, dir: t.TempDir()}
	rig.Check(t, os.CopyFS(filepath.Join(c.dir, ".ci"), os.DirFS("../../../.ci")))
	c.write(resultsFile, "")
	c.git("init")
	c.release = c.commit()
	c.write("CHANGELOG.md", fmt.Sprintf("## 0.3.0 (unreleased)\n## 0.2.0 (2026-01-02, %.8s)\n## 0.1.0 (2026-01-01, 0123456)\n", c.release))
	c.head = c.commit()
	return c
}

func (c *checkout) write(name, content string) {
	rig.Check(c.t, os.WriteFile(filepath.Join(c.dir, name), []byte(content), 0o644))
}

// command leaves out the caller's variables, because the test itself may run in a step.
func (c *checkout) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Env = c.dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + c.dir}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // an interrupted script ends its process group
	return cmd
}

func (c *checkout) git(args ...string) string {
	out, err := c.command("git", append([]string{"-c", "user.name=ci", "-c", "user.email=ci@example.com"}, args...)...).Output()
	rig.Check(c.t, err)
	return strings.TrimSpace(string(out))
}

func (c *checkout) commit() string {
	c.git("add", "--all")
	c.git("commit", "--message", "change")
	return c.git("rev-parse", "--short=12", "HEAD")
}

// run returns the output of the script, and checks its exit status.
func (c *checkout) run(action string, status int, variables ...string) string {
	c.t.Helper()
	cmd := c.command("bash", "-c", script, "full", action)
	cmd.Env = append(cmd.Env, variables...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != status {
		c.t.Fatalf("%s: %v, want the status %d:\n%s", action, err, status, out)
	}
	return string(out)
}

// expectSteps compares the first words of the names in the table of an output.
func (c *checkout) expectSteps(out string, want ...string) {
	c.t.Helper()
	got := regexp.MustCompile(`(?m)^(first|second|third)`).FindAllString(out, -1)
	if !slices.Equal(got, want) {
		c.t.Errorf("got the steps %v, want %v:\n%s", got, want, out)
	}
}

func (c *checkout) expectPending(want ...string) {
	c.t.Helper()
	c.expectSteps(c.run("list_pending", min(len(want), 1)), want...)
}

// line returns a line of the results, from a machine whose clock is ahead.
func line(commit, result string, seconds int, name string) string {
	return fmt.Sprintf("2999-01-01T00:00:00Z\t%s\t%s\t%d\t%s\n", commit, result, seconds, name)
}

func TestPassesAddUp(t *testing.T) {
	c := newCheckout(t)
	c.expectPending("first", "second", "third")
	c.run("resume_steps", 0, "STEPS=first")
	c.run("resume_steps", 0, "STEPS=third") // the new line in the results is no change of the code
	c.expectPending("second")
	c.commit()
	c.expectSteps(c.run("resume_steps", 0), "second", "first", "third")
	c.expectPending()

	c.write("CHANGELOG.md", fmt.Sprintf("## 0.3.0 (2026-01-03, %.8s)\n", c.commit()))
	c.commit()
	rig.Expect(t, c.run("list_pending", 1), "3 of 3 steps have not passed")
}

func TestFailureCancelsAPass(t *testing.T) {
	c := newCheckout(t)
	c.write(resultsFile, line(c.head, "ok", 1, second))
	c.run("resume_steps", 1, "SECOND=false")
	c.expectPending("second")
}

// TestRunsThatDoNotCount checks that such a run is no pass, and cancels none.
func TestRunsThatDoNotCount(t *testing.T) {
	for name, variable := range map[string]string{
		"skip": "SECOND=needs no-such-program", "other binary": "KCOORD_BIN=other", "changed files": "SECOND=touch new.go",
	} {
		t.Run(name, func(t *testing.T) {
			c := newCheckout(t)
			c.write(resultsFile, line(c.head, "ok", 1, "third"))
			c.run("resume_steps", 0, variable)
			c.expectSteps(c.run("list_pending", 1, "STEPS=second|third"), "second")
		})
	}
}

func TestOrder(t *testing.T) {
	c := newCheckout(t)
	c.write(resultsFile, line(c.head, "ok", 1, "first")+line(c.release, "ok", 1, "third")+line(c.head, "FAILED", 1, second))
	c.expectPending("third", "second")
	c.expectSteps(c.run("resume_steps", 0), "third", "second", "first")
}

func TestMinutes(t *testing.T) {
	c := newCheckout(t)
	c.write(resultsFile, line(c.release, "ok", 3600, "first")+line(c.head, "FAILED", 2, "first")+line(c.head, "ok", 60, "third"))
	out := c.run("resume_steps", 0, "MINUTES=30")
	c.expectSteps(out, "second", "third")
	rig.Expect(t, out, "leaving out first, because it took 3600 s")
	rig.Expect(t, out, "but 1 did not run")
	rig.Expect(t, c.run("resume_steps", 1, "MINUTES=30", "STEPS=first"), "no step has run")
}

func TestInterruptedRunKeepsItsResults(t *testing.T) {
	c := newCheckout(t)
	// A background job ignores SIGINT, and so would the script. A handler in this process gives it the default again.
	_, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	defer stop()
	c.run("resume_steps", -1, "SECOND=trap 'exit 1' INT; kill -INT 0") // go test, too, exits with 1 after Ctrl-C
	c.expectPending("second", "third")
	rig.Expect(t, c.run("list_pending", 1), "second, with a comma +not run")
}

func TestResultsFromAnEditor(t *testing.T) {
	c := newCheckout(t)
	first := strings.Replace(line(c.head, "ok", 1, "first"), "\n", "\r\n\r\n", 1)
	c.write(resultsFile, first+strings.TrimSpace(line(c.head, "ok", 1, "third")))
	c.expectPending("second")
	c.run("resume_steps", 0, "STEPS=second")
	c.expectPending()

	c.write(resultsFile, first+"<<<<<<< HEAD\n")
	rig.Expect(t, c.run("list_pending", 2), "line 3 of .ci/results.tsv is damaged")
}

func TestBadVariables(t *testing.T) {
	c := newCheckout(t)
	rig.Expect(t, c.run("resume_steps", 2, "MINUTES=1h"), "MINUTES is 1h: use a whole number")
	rig.Expect(t, c.run("resume_steps", 1, "STEPS=fourth"), "STEPS must match one of these names")
	rig.Expect(t, c.run("list_pending", 1, "STEPS=fourth"), "STEPS must match one of these names")
}
