package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// Each command of the admin API must call the address in the file. Nothing listens there, so the error names it.
func TestCommandsTakeTheAddressFromTheFile(t *testing.T) {
	t.Parallel()
	address, dir := freeport.Address(), t.TempDir()
	for name, text := range map[string]string{
		"kcoord.yaml": "admin: " + address,
		"plan.json":   `{"group":"g","changes":[{"topic":"t","partition":0,"new":1}]}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	arguments := map[string]string{
		"offsets reset": "g --all-topics --to-latest", "offsets set": "g t:0=1", "offsets delete": "g --all-topics", "offsets restore": "g --at 1h",
		"offsets apply": "plan.json", "offsets import": "--from " + address, "offsets export": "--to " + address,
		"txns commit": "--topic t --partition 0 --producer-id 1 --producer-epoch 0", "record list": "--group g", "downgrade": "--to 3.9", "upgrade": "--to 4.4",
		"wait": "--timeout 10s",
	}
	for _, c := range newParser().Model.Leaves(false) {
		if !callsAPI(c) || c.Path() == "quorum recover" { // it works on a stopped node's folder
			continue
		}
		args := strings.Fields(c.Path() + " --config kcoord.yaml " + arguments[c.Path()])
		if arguments[c.Path()] == "" && len(c.Positional) > 0 {
			args = append(args, "1")
		}
		cmd := exec.Command("kcoord", args...)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH")}
		if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), "no kcoord responds on "+address) {
			t.Errorf("%s: %s", args, out)
		}
	}
}

func TestCommandsForSeveralNamesTakePatterns(t *testing.T) {
	isSeveral := func(v *kong.Value) bool {
		return v.Name == "all-groups" || v.IsCumulative() && slices.Contains([]string{"group", "id", "pattern"}, v.Name)
	}
	for _, c := range newParser().Model.Leaves(false) {
		values := slices.Clone(c.Positional)
		for _, f := range c.Flags {
			values = append(values, f.Value)
		}
		if !callsAPI(c) || !slices.ContainsFunc(values, isSeveral) {
			continue
		}
		args := strings.Fields(c.Path() + " --pattern a.* --pattern b")
		if c.Path() == "offsets restore" {
			args = append(args, "--at=1h")
		}
		call, err := parse(newParser(), args)
		if err != nil {
			t.Errorf("%s: %v", args, err)
			continue
		}
		var got []string
		for _, p := range call.Path {
			if p.Flag != nil && p.Flag.Name == "pattern" {
				got = p.Flag.Target.Interface().([]string)
			} else if p.Positional != nil {
				got = p.Positional.Target.Interface().([]string)
			}
		}
		if !slices.Equal(got, []string{"a.*", "b"}) {
			t.Errorf("%s has the patterns %q", args, got)
		}
	}
}

func TestExamplesOfServeHaveAnAdminAPI(t *testing.T) {
	for _, line := range examples["serve"] {
		if !strings.Contains(line, "--admin") && !strings.Contains(line, "--config") {
			t.Errorf("no command can reach %s", line)
		}
	}
}
