package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/twmb/franz-go/pkg/kadm"
)

var oddGroups = []string{"a'$(touch marker)'b", "-orders", "", "--yes", "`touch marker` \"\\", "a\nb\x00\x1b[2J", "grün & a:0=1,b", "50%  off", "caf\ufffd"}

// TestUndoCommands deletes groups with odd ids, and pastes the commands from each log format into a shell.
func TestUndoCommands(t *testing.T) {
	dir := t.TempDir()
	script := "start dev --listen 127.0.0.1:0 --admin 127.0.0.1:0 --data data --log-format FORMAT\ntopic -orders 1 9\nundo SHELL\nshutdown\n"
	for format, shell := range map[string]string{"json": "bash", "console": "sh"} {
		text := strings.NewReplacer("FORMAT", format, "SHELL", shell).Replace(script)
		if err := os.WriteFile(filepath.Join(dir, format+".txtar"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	testscript.Run(t, testscript.Params{Dir: dir, Cmds: map[string]func(*testscript.TestScript, bool, []string){
		"start": start, "shutdown": shutdown, "topic": createTopic,
		"undo": func(ts *testscript.TestScript, _ bool, args []string) { deleteAndUndo(t, ts, args[0]) },
	}})
}

func deleteAndUndo(t *testing.T, ts *testscript.TestScript, shell string) {
	client := kadm.NewClient(scriptClient(ts))
	defer client.Close()
	offsets := kadm.Offsets{}
	offsets.AddOffset("-orders", 0, 5, -1)
	for _, id := range oddGroups {
		ts.Check(client.CommitAllOffsets(t.Context(), id, offsets))
	}
	list := func() string {
		ts.Check(ts.Exec("kcoord", "groups", "list", "-o", "json", "--admin", ts.Getenv("ADMIN")))
		// These fields depend on the time.
		return regexp.MustCompile(`,"lag_(seconds|change)":[^,}]*`).ReplaceAllString(ts.ReadFile("stdout"), "")
	}
	before := list()
	_, err := client.DeleteGroups(t.Context(), oddGroups...)
	ts.Check(err)
	if deleted := list(); strings.Contains(deleted, "lag") {
		ts.Fatalf("groups are left: %s", deleted)
	}
	awaitLog(ts, false, []string{`(?s)(undo"?[:=]".*){9}`})
	ts.Setenv("KCOORD_ADMIN", ts.Getenv("ADMIN"))
	for _, found := range regexp.MustCompile(`undo"?[:=]("((?:[^"\\]|\\.)*)")`).FindAllStringSubmatch(ts.ReadFile("log"), -1) {
		var decoded string
		ts.Check(json.Unmarshal([]byte(found[1]), &decoded))
		if decoded != found[2] {
			ts.Fatalf("the log shows %s as %s", decoded, found[2])
		}
		ts.Check(ts.Exec(shell, "-c", found[2]))
	}
	if after := list(); after != before {
		ts.Fatalf("the groups are\n%s, not\n%s", after, before)
	}
	if _, err := os.Stat(ts.MkAbs("marker")); err == nil {
		ts.Fatalf("the shell ran a part of a group id")
	}
}
