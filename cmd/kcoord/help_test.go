package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestHelpBeginsLikeTheReadme(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, belowTitle, _ := strings.Cut(string(readme), "\n\n")
	sentence, _, _ := strings.Cut(belowTitle, ".")
	help, err := exec.Command("kcoord", "--help").Output() // TestMain has put it on the PATH
	if err != nil {
		t.Fatal(err)
	}
	firstLine, _, _ := strings.Cut(string(help), "\n")
	if firstLine != sentence+"." {
		t.Errorf("the help begins with %q, but the README with %q", firstLine, sentence+".")
	}
}

func TestHelpExamples(t *testing.T) {
	for _, section := range commonSections {
		for _, command := range section.commands {
			if len(examples[command]) == 0 {
				t.Errorf("%s has no example", command)
			}
		}
	}
	for command, lines := range examples {
		for _, line := range lines {
			call, err := parse(newParser(), strings.Fields(strings.ReplaceAll(line, "'", ""))[1:])
			if err != nil {
				t.Errorf("%s: %v", line, err)
			} else if call.Selected().Path() != command {
				t.Errorf("%s is no example of %s", line, command)
			}
		}
	}
}

const commandsIntro = "<!-- Generated from the help: go test ./cmd/kcoord -run TestCommandsPage -update -->\n" +
	"# Commands\n\n" +
	"`kcoord help --all` lists these commands, and `kcoord help COMMAND` shows the flags of one.\n\n" +
	"Most commands call the admin API of a running kcoord, at the address in `/etc/kcoord/kcoord.yaml`, or else at `127.0.0.1:9094`. Name another address with `--admin`, `KCOORD_ADMIN` or\n" +
	"`--config FILE`. The first of these wins. Commands for several groups or transactional ids take `--pattern REGEXP`.\n" +
	"In the examples, `billing` is a group, `orders` is a topic, and `billing-1` is a transactional id.\n"

func TestCommandsPage(t *testing.T) {
	const file = "../../docs/reference/commands.md"
	app := newParser().Model.Node
	var page strings.Builder
	page.WriteString(commandsIntro)
	var title string
	for _, c := range sectionedCommands(app, allSections) {
		if c.Group.Title != title {
			title = c.Group.Title
			fmt.Fprintf(&page, "\n## %s\n\n| Command | What it does |\n|---|---|\n", strings.TrimSuffix(title, ":"))
		}
		text := c.Help
		if lines := examples[c.Path()]; lines != nil && lines[0] != c.FullPath() {
			text += " Example: `" + lines[0] + "`"
		}
		fmt.Fprintf(&page, "| `%s` | %s |\n", c.FullPath(), text)
	}
	for _, c := range app.Leaves(true) {
		if c.Group == nil {
			t.Errorf("allSections lacks %s", c.Path())
		}
	}
	if *update {
		if err := os.WriteFile(file, []byte(page.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != page.String() {
		t.Errorf("%s is out of date (%v): run this test with -update", file, err)
	}
}
