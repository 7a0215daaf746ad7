package main

import (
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

func TestHelpListsAllCommands(t *testing.T) {
	app := newParser().Model.Node
	sectionedCommands(app, allSections) // sets the Group of each listed command
	for _, c := range app.Leaves(true) {
		if c.Group == nil {
			t.Errorf("allSections lacks %s", c.Path())
		}
	}
}
