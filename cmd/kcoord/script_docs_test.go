package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/client"
)

// Commands of scripts for documentation:
//
//	docs FILE [REGEXP]  run the commands in the code blocks of a Markdown file ("    $ COMMAND"), and compare their output
//	                    with the lines that follow. Leave out the lines that match. With -update, write the output into the file
//	docs-settings FILE [OLD NEW]…
//	                    write the page's first YAML block into kcoord.yaml, with each text OLD replaced by NEW
//	docs-grpcurl FILE   send the ListGroups request of the page's grpcurl line to $ADMIN, and print the response

func saveDocumentedSettings(ts *testscript.TestScript, _ bool, args []string) {
	block := findInPage(ts, args[0], "(?s)```yaml\n(.*?) *```")[1]
	settings := strings.NewReplacer(args[1:]...).Replace(block)
	ts.Check(os.WriteFile(ts.MkAbs("kcoord.yaml"), []byte(settings), 0o600))
}

func listDocumentedGroups(ts *testscript.TestScript, _ bool, args []string) {
	line := findInPage(ts, args[0], `grpcurl -plaintext -d '(.*)' \S+ (\S+)`)
	body, method := line[1], line[2]
	req, resp := &adminpb.ListGroupsRequest{}, &adminpb.ListGroupsResponse{}
	ts.Check(protojson.Unmarshal([]byte(body), req))
	conn, err := client.Dial(ts.Getenv("ADMIN"), client.Credentials{})
	ts.Check(err)
	defer conn.Close()
	ts.Check(conn.Invoke(context.Background(), "/"+method, req, resp))
	fmt.Fprintln(ts.Stdout(), protojson.Format(resp))
}

// findInPage returns the first match of a pattern, with its submatches.
func findInPage(ts *testscript.TestScript, page, pattern string) []string {
	match := regexp.MustCompile(pattern).FindStringSubmatch(ts.ReadFile(page))
	if match == nil {
		ts.Fatalf("nothing in %s matches %q", page, pattern)
	}
	return match
}

func runDocumented(ts *testscript.TestScript, _ bool, args []string) {
	page := args[0]
	raw, err := os.ReadFile(page)
	ts.Check(err)
	lines := strings.Split(string(raw), "\n")
	var out []string
	var wrong string // commands with another output than documented
	for i := 0; i < len(lines); i++ {
		out = append(out, lines[i])
		command, is := strings.CutPrefix(lines[i], "    $ ")
		if !is {
			continue
		}
		n := outputLines(lines[i+1:])
		documented := strings.Join(lines[i+1:i+1+n], "\n")
		var got string
		if shell, ok := running.Load(shellKey{ts}); ok {
			got = shell.(*readerShell).run(command, documented)
		} else {
			got = runInShell(ts, command)
		}
		for _, pattern := range args[1:] {
			got = regexp.MustCompile("(?m)^.*"+pattern+".*\n").ReplaceAllString(got, "")
		}
		if got = indent(got); matches(documented, got) {
			got = documented
		} else {
			wrong += "$ " + command + "\n" + got + "\n"
		}
		if got != "" {
			out = append(out, got)
		}
		i += n
	}
	switch {
	case wrong == "":
	case *update:
		ts.Check(os.WriteFile(page, []byte(strings.Join(out, "\n")), 0o644))
	default:
		ts.Fatalf("%s is out of date (repeat this test with -update). These commands print something else:\n%s", page, wrong)
	}
}

// matches compares a command's output with its page. There, a line with only "…" stands for one or more lines.
func matches(documented, got string) bool {
	parts := strings.Split(documented+"\n", "    …\n")
	for i, part := range parts {
		parts[i] = regexp.QuoteMeta(withoutVariables(part))
	}
	return regexp.MustCompile("^" + strings.Join(parts, `(.*\n)+`) + "$").MatchString(withoutVariables(got + "\n"))
}

// outputLines returns how many lines belong to the output of a command: up to the next command or the end of the block.
func outputLines(lines []string) (n int) {
	for i, line := range lines {
		switch {
		case strings.HasPrefix(line, "    $ "), line != "" && !strings.HasPrefix(line, "    "):
			return n
		case line != "": // empty lines belong to the output only if more output follows
			n = i + 1
		}
	}
	return n
}

func indent(text string) string {
	var lines []string
	for line := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n") {
		lines = append(lines, strings.TrimRight("    "+line, " "))
	}
	return strings.TrimRight(strings.Join(lines, "\n"), "\n")
}

// readerEnv returns the script's variables that a page's commands get.
func readerEnv(ts *testscript.TestScript) (env []string) {
	for _, name := range []string{"PATH", "HOME", "TMPDIR", "KCOORD_ADMIN", "KCOORD_LISTEN", "KAFKA_BROKER", "SUDO_USER"} {
		if value := ts.Getenv(name); value != "" {
			env = append(env, name+"="+value)
		}
	}
	return env
}

// runInShell returns what a command prints. "kcoord groups watch" does not end, and is interrupted after its first
// output. The default address of kcoord dev stands for $KAFKA.
func runInShell(ts *testscript.TestScript, command string) string {
	command = strings.ReplaceAll(command, "127.0.0.1:9092", ts.Getenv("KAFKA"))
	cmd := exec.Command("sh", "-c", command)
	cmd.Dir, cmd.Env = ts.MkAbs("."), readerEnv(ts)
	if !strings.Contains(command, " watch ") {
		out, _ := cmd.CombinedOutput() // some documented commands fail
		return string(out)
	}
	cmd.Args[2] = "exec " + command
	pipe, err := cmd.StdoutPipe()
	ts.Check(err)
	ts.Check(cmd.Start())
	first := make([]byte, 64<<10)
	n, err := pipe.Read(first)
	ts.Check(err)
	ts.Check(cmd.Process.Signal(os.Interrupt))
	_ = cmd.Wait()
	return string(bytes.TrimSpace(first[:n]))
}

// The pattern changing matches all text that differs in each run: times, durations, random ids, addresses, and the width of
// their columns. A page may replace such values with more typical ones, such as a producer id from 47000 to 47009.
var changing = regexp.MustCompile(strings.Join([]string{
	`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z`, `\b(\d+m)?\d+(\.\d+)?(ms|µs|s)\b`, `[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`,
	`\b(\d{12,19}|4700\d)\b`, `(http://)?127\.0\.0\.1:\d+`, `/\d+\.0\.\d+\.\d+\b`, ` {2,}`,
	`\b[0-9a-f]{64}\b`, `(new quorum|--cluster-id) [\w-]{22}`, `Size +\S+ \w+`, `term \d+, index \d+`, `Unconfirmed +\d+`,
	`\b\d+d\d\dh\b`, `<1s`, `kcoord \d+\.\d+\.\d+\S*,`,
	`/\S*/tmp\.\w+`, `\d{8}T\d{6}\.\d+Z`, `Checkpoint, \S+ \w+`,
}, "|"))

// withoutVariables replaces the text that differs in each run, so that the output of two runs can be compared.
func withoutVariables(text string) string { return changing.ReplaceAllString(text, "…") }
