package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// Commands of scripts for pages that start kcoord themselves:
//
//	docs-shell [OLD NEW]…  let "docs" type all commands into one shell, so that cd, & and $! work. Each text OLD in a
//	                       command becomes NEW, and the reverse in the output
//	docs-example           build examples/exactly-once, and add it to $PATH
//	free-address NAME…     set each variable to a free address

func setFreeAddresses(ts *testscript.TestScript, _ bool, names []string) {
	for _, name := range names {
		ts.Setenv(name, freeport.Address())
	}
}

func buildExample(ts *testscript.TestScript, _ bool, _ []string) {
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s", "-o", ts.MkAbs("bin/exactly-once"), "../../examples/exactly-once")
	if out, err := build.CombinedOutput(); err != nil {
		ts.Fatalf("%v: %s", err, out)
	}
	ts.Setenv("PATH", ts.MkAbs("bin")+string(os.PathListSeparator)+ts.Getenv("PATH"))
}

// readerShell is the terminal of a page's reader.
type readerShell struct {
	ts             *testscript.TestScript
	input          io.Writer
	output         *os.File
	toTest, toPage *strings.Replacer
}

// shellKey is the key of a script's readerShell in running.
type shellKey struct{ ts *testscript.TestScript }

func openShell(ts *testscript.TestScript, _ bool, pairs []string) {
	cmd := exec.Command("sh")
	cmd.Dir, cmd.Env = ts.MkAbs("."), readerEnv(ts)
	input, err := cmd.StdinPipe()
	ts.Check(err)
	output, writer, err := os.Pipe()
	ts.Check(err)
	defer writer.Close()
	cmd.Stdout, cmd.Stderr = writer, writer
	ts.Check(cmd.Start())
	// Only this shell's own jobs are killed.
	fmt.Fprintln(input, `trap 'jobs -p > "$TMPDIR/jobs"; kill -9 $(cat "$TMPDIR/jobs"); wait' EXIT`)
	ts.Defer(func() {
		input.Close()
		stuck := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
		_ = cmd.Wait() // the last command may have failed on purpose
		stuck.Stop()
		output.Close()
	})
	reversed := slices.Clone(pairs)
	slices.Reverse(reversed)
	running.Store(shellKey{ts}, &readerShell{ts, input, output, strings.NewReplacer(pairs...), strings.NewReplacer(reversed...)})
}

// repeatable matches the commands that only show a state, which may follow the previous command with a delay.
var repeatable = regexp.MustCompile(`^(kcoord status|kcoord groups list|grep)\b`)

// run returns a command's output. A test types faster than a reader, so it waits for the documented state.
func (s *readerShell) run(command, documented string) string {
	deadline := time.Now().Add(patience)
	if *update { // the documented state may never come
		deadline = time.Now().Add(5 * time.Second)
	}
	for {
		got := s.runOnce(command)
		if !repeatable.MatchString(command) || matches(documented, indent(got)) || time.Now().After(deadline) {
			return got
		}
		<-time.After(pollInterval)
	}
}

// runOnce lets the shell mark the end of the output with a zero byte.
func (s *readerShell) runOnce(command string) string {
	_, err := fmt.Fprintf(s.input, "{ %s\n} < /dev/null; printf '\\0'\n", s.toTest.Replace(command))
	s.ts.Check(err)
	s.ts.Check(s.output.SetReadDeadline(time.Now().Add(patience)))
	got, err := bufio.NewReader(s.output).ReadString(0)
	if err != nil {
		s.ts.Fatalf("%s did not end: %v\n%s", command, err, got)
	}
	return s.toPage.Replace(strings.TrimSuffix(got, "\x00"))
}
