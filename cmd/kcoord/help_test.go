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
