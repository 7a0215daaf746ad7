package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/cli/demo"

	"github.com/kcoord/kcoord/test/helpers/slow"
)

var demoParts = []string{"records", "fence", "downgrade", "old-clients", "quorum", "undo"}

// demoRun is a running kcoord demo, with its own process group and temporary folder.
type demoRun struct {
	t    *testing.T
	cmd  *exec.Cmd
	temp string

	pipe           io.Closer
	lines          *bufio.Scanner
	stdout, stderr strings.Builder
}

// startDemo starts the demo with variables that would break its servers and commands if they inherited them.
func startDemo(t *testing.T, kcoord string, part ...string) *demoRun {
	r := &demoRun{t: t, cmd: exec.Command(kcoord, append([]string{"demo"}, part...)...), temp: t.TempDir()}
	r.cmd.Env = append(os.Environ(), "TMPDIR="+r.temp, "KCOORD_CONFIG=missing.yaml", "KCOORD_TLS=true")
	r.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	r.cmd.Stderr = &r.stderr
	pipe, err := r.cmd.StdoutPipe()
	if err == nil {
		err = r.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	r.pipe, r.lines = pipe, bufio.NewScanner(io.TeeReader(pipe, &r.stdout))
	return r
}

func (r *demoRun) await(text string) {
	r.t.Helper()
	for r.lines.Scan() {
		if strings.Contains(r.lines.Text(), text) {
			return
		}
	}
	r.t.Fatalf("the demo ended with exit code %d before it printed %q:\n%s%s", r.wait(), text, &r.stdout, &r.stderr)
}

// wait returns the exit code, and checks that the demo has left no process and no file.
func (r *demoRun) wait() int {
	r.t.Helper()
	for r.lines.Scan() {
		continue
	}
	r.cmd.Wait()
	if err := syscall.Kill(-r.cmd.Process.Pid, syscall.SIGKILL); !errors.Is(err, syscall.ESRCH) {
		r.t.Errorf("processes of the demo were still running (%v)", err)
	}
	if left, err := os.ReadDir(r.temp); err != nil || len(left) > 0 {
		r.t.Errorf("temporary files were not removed: %v %v", left, err)
	}
	return r.cmd.ProcessState.ExitCode()
}

// expectSuccess checks that the demo runs exactly these parts, in at most 100 lines of 80 columns.
func (r *demoRun) expectSuccess(parts ...string) {
	r.t.Helper()
	r.await("Everything shown was checked.")
	if code := r.wait(); code != 0 || r.stderr.Len() > 0 {
		r.t.Errorf("exit code %d: %s", code, &r.stderr)
	}
	out := r.stdout.String()
	var shown []string
	for _, heading := range regexp.MustCompile(`(?m)^== (\S+):`).FindAllStringSubmatch(out, -1) {
		shown = append(shown, heading[1])
	}
	if !slices.Equal(shown, parts) {
		r.t.Errorf("the demo ran %v instead of %v", shown, parts)
	}
	if n := strings.Count(out, "\n"); n > 100 {
		r.t.Errorf("the demo printed %d lines", n)
	}
	if long := regexp.MustCompile(`.{81,}`).FindAllString(out, -1); long != nil {
		r.t.Errorf("lines have more than 80 columns: %q", long)
	}
}

// TestDemoOnASlowMachine runs the whole demo, and replaces its executable with a script that delays one restart.
func TestDemoOnASlowMachine(t *testing.T) {
	seconds := slow.Pick(4, 15)
	dir := t.TempDir()
	kcoord, delayed, once := filepath.Join(dir, "kcoord"), filepath.Join(dir, "slow"), filepath.Join(dir, "once")
	script := fmt.Sprintf("#!/bin/sh\n[ \"$1\" = dev ] && mkdir '%s' 2>/dev/null && sleep %d\nexec kcoord \"$@\"\n", once, seconds)
	if err := os.WriteFile(delayed, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Parallel()
	// testscript has put kcoord on the PATH.
	if out, err := exec.Command("sh", "-c", `cp "$(command -v kcoord)" "$0"`, kcoord).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	r := startDemo(t, kcoord)
	r.await("accepted connections")
	if err := os.Rename(delayed, kcoord); err != nil {
		t.Error(err)
	}
	r.expectSuccess(demoParts...)
	if _, err := os.Stat(once); err != nil {
		t.Errorf("no start was delayed: %v", err)
	}
}

// TestDemo runs each part alone. With SLOW_TESTS, it then runs the whole demo 50 times on busy cores.
func TestDemo(t *testing.T) {
	isSlow := slow.Enabled()
	if !isSlow {
		t.Parallel()
	}
	for _, part := range demoParts {
		t.Run(part, func(t *testing.T) { startDemo(t, "kcoord", part).expectSuccess(part) })
	}
	if isSlow {
		t.Run("busy", repeatDemoOnBusyCores)
	}
}

func TestReadmeQuotesTheDemo(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(readme), "```text\n")
	quote, _, _ := strings.Cut(rest, "```")
	r := startDemo(t, "kcoord", "fence")
	r.expectSuccess("fence")
	if quote == "" || !strings.Contains(r.stdout.String(), quote) {
		t.Errorf("the README quotes:\n%sbut the demo prints:\n%s", quote, &r.stdout)
	}
}

func repeatDemoOnBusyCores(t *testing.T) {
	ctx := t.Context()
	for range runtime.GOMAXPROCS(0) {
		go func() {
			for ctx.Err() == nil {
				continue
			}
		}()
	}
	for range 50 {
		startDemo(t, "kcoord").expectSuccess(demoParts...)
	}
}

func TestDemoCleansUp(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(*demoRun) error{
		"Ctrl-C":          func(r *demoRun) error { return syscall.Kill(-r.cmd.Process.Pid, syscall.SIGINT) },
		"SIGTERM":         func(r *demoRun) error { return r.cmd.Process.Signal(syscall.SIGTERM) },
		"closed terminal": func(r *demoRun) error { return r.cmd.Process.Signal(syscall.SIGHUP) },
		"closed pipe":     func(r *demoRun) error { return r.pipe.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			r := startDemo(t, "kcoord")
			r.await("accepted connections")
			if err := interrupt(r); err != nil {
				t.Error(err)
			}
			code := r.wait()
			if name == "closed terminal" && signal.Ignored(syscall.SIGHUP) && code == 0 { // under nohup, the demo continues
				return
			}
			if code != 1 || r.stderr.String() != "kcoord: the demo was interrupted and has cleaned up\n" {
				t.Errorf("exit code %d: %s", code, &r.stderr)
			}
		})
	}
}

func TestDemoNamesItsParts(t *testing.T) {
	help, wrong := startDemo(t, "kcoord", "--help"), startDemo(t, "kcoord", "fences")
	if code := help.wait(); code != 0 {
		t.Errorf("--help: exit code %d", code)
	}
	if code := wrong.wait(); code != 2 || strings.Count(wrong.stderr.String(), "\n") != 1 {
		t.Errorf("a wrong part: exit code %d: %s", code, &wrong.stderr)
	}
	for _, part := range demoParts {
		if !strings.Contains(help.stdout.String(), "  "+part+"  ") || !strings.Contains(wrong.stderr.String(), `"`+part+`"`) {
			t.Errorf("%s is missing:\n%s%s", part, &help.stdout, &wrong.stderr)
		}
	}
}

// TestDemoNoticesAnOpenFence gives the demo a kcoord that accepts transactional commits without a member.
func TestDemoNoticesAnOpenFence(t *testing.T) {
	const script = "#!/bin/sh\nexec kcoord \"$@\" --set transaction.offset.commit.legacy=allow\n"
	lenient := filepath.Join(t.TempDir(), "lenient")
	if err := os.WriteFile(lenient, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	err := demo.Run(t.Context(), lenient, "fence", io.Discard)
	if want := "no member, as before KIP-447: the offset was accepted"; err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
