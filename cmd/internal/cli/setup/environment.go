package setup

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// environment returns the variables of a unit, for the broker's config providers. It prefers those of the running process, because
// a script may add some. A missing variable is reported where it is needed.
func (m Machine) environment(ctx context.Context, u unit) (all []string) {
	if text, err := os.ReadFile(filepath.Join(m.root+"/proc", u["MainPID"], "environ")); err == nil {
		return strings.Split(string(text), "\x00")
	}
	shown, _ := m.run(ctx, nil, nil, "systemctl", "show", "--property=Environment,EnvironmentFiles", "--", u["Id"])
	values := map[string]string{}
	for line := range strings.Lines(shown) { // systemctl shows Environment first, and the files override it
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), "="); key {
		case "Environment":
			for _, word := range shownVariable.FindAllString(value, -1) {
				name, value, _ := strings.Cut(unquote(word), "=")
				values[name] = value
			}
		case "EnvironmentFiles":
			path, _, _ := strings.Cut(value, " (ignore_errors=")
			text, _ := os.ReadFile(path)
			for _, match := range fileVariable.FindAllStringSubmatch(string(text), -1) {
				values[match[1]] = unquote(strings.TrimSpace(match[2]))
			}
		}
	}
	for name, value := range values {
		all = append(all, name+"="+value)
	}
	return all
}

// These patterns follow systemd.exec(5).
var (
	shownVariable  = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\S+`)
	fileVariable   = regexp.MustCompile(`(?ms)^[ \t]*(\w+)[ \t]*=[ \t]*('[^']*'|"(?:[^"\\]|\\.)*"|(?:[^\\\n]|\\.)*)`)
	escapeInQuotes = regexp.MustCompile(`\\(?:\n|(["\\\x60$]))`)
	bareEscape     = regexp.MustCompile(`\\(?:\n|(.))`)
)

func unquote(text string) string {
	switch {
	case strings.HasPrefix(text, "'"):
		return strings.TrimSuffix(text[1:], "'")
	case strings.HasPrefix(text, `"`):
		return escapeInQuotes.ReplaceAllString(strings.TrimSuffix(text[1:], `"`), "$1")
	}
	return bareEscape.ReplaceAllString(text, "$1")
}
