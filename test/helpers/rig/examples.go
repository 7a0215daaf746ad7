package rig

import (
	"os"
	"regexp"
	"strings"
)

var (
	codeBlock   = regexp.MustCompile("(?ms)^ *```\\w*\n(.*?)^ *```|((?:^ {4}[^\n]+\n)+)")
	indentation = regexp.MustCompile(`(?m)^ +`)
	settingLine = regexp.MustCompile(`(?m)^([\w.]+)(?:: |=)(.*)$`)
)

// Examples returns the code blocks below a heading of a page, without indentation.
func Examples(t T, page, heading string, count int) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile(InRepository(t, page))
	Check(t, err)
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range codeBlock.FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, indentation.ReplaceAllString(m[1]+m[2], ""))
	}
	if len(blocks) != count {
		t.Fatalf("%s has %d examples below the heading %q, but the test runs %d", page, len(blocks), heading, count)
	}
	return blocks
}

// SettingsIn reads an example in YAML or in the format of Java's properties.
func SettingsIn(example string) Settings {
	settings := Settings{}
	for _, m := range settingLine.FindAllStringSubmatch(example, -1) {
		settings[m[1]] = m[2]
	}
	return settings
}
