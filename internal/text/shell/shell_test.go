package shell

import (
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestCommand(t *testing.T) {
	for value, want := range map[string]string{
		"orders:0=5": "kcoord set orders:0=5 7",
		"":           "kcoord set '' 7",
		"100%":       "kcoord set 100% 7",
		"grün & co":  "kcoord set 'grün & co' 7",
		"-orders":    "kcoord set %2Dorders 7 --percent-encoded",
		"it's 100%":  "kcoord set it%27s%20100%25 7 --percent-encoded",
		"a\x00\xff":  "kcoord set a%00%FF 7 --percent-encoded",
	} {
		if got := Command("kcoord set %s %s", value, 7); got != want {
			t.Errorf("%q: %s, not %s", value, got, want)
		}
	}
}

func TestValueOfAFlagIsNoFlag(t *testing.T) {
	for value, want := range map[string]string{
		"orders":   "other --topic orders 7",
		"--delete": "other --topic=--delete 7",
		"-a b":     "other --topic='-a b' 7",
	} {
		if got := Command("other --topic %s %s", value, 7); got != want {
			t.Errorf("%q: %s, not %s", value, got, want)
		}
	}
}

var pieces = []string{
	"a", "ü", "日", "'", `"`, `\`, "$(echo x)", "`echo x`", "$HOME", "!", "*", "~", "#", ";", "&", "|", ">", "{a,b}", " ", "\t", "\n", "\r",
	"\x1b[2J", "\x7f", "\u009b", "\u00a0", "\u202e", "\ufffd", "\xff", "\xc3", "-", "--", ":", ",", "=", "%", "%41", "%s", "+",
}

// TestShellsReadTheValues pastes commands into real shells, where the program prints its arguments.
func TestShellsReadTheValues(t *testing.T) {
	word := rapid.Map(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 4), func(p []string) string { return strings.Join(p, "") })
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.SliceOfN(word, 1, 3).Draw(t, "values")
		program := rapid.SampledFrom([]string{"kcoord", "other"}).Draw(t, "program")
		command := Command(program+" %s", want)
		if strings.ContainsFunc(command, isUnprintable) || program == "kcoord" && strings.ContainsAny(command, `"\`) {
			t.Fatalf("a log would change %q", command)
		}
		for _, shell := range []string{"sh", "bash"} {
			cmd := exec.Command(shell)
			cmd.Dir, cmd.Stdin = dir, strings.NewReader(program+`() { printf '%s\0' "$@"; }; `+command)
			out, err := cmd.CombinedOutput()
			got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
			if last := len(got) - 1; got[last] == EncodedFlag {
				got = got[:last]
				for i := range got {
					got[i], _ = url.PathUnescape(got[i])
				}
			}
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("%s reads %s as %q: %v", shell, command, got, err)
			}
		}
	})
}
