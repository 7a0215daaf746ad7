package config

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// isPath reports whether the value of a key names a file or a folder.
func isPath(key string) bool {
	return key == "data" || key == "config" || key == "properties" || key == "admin.tokens.file" || strings.HasSuffix(key, ".location") ||
		strings.HasSuffix(key, ".keytab")
}

// expandHome replaces ~ at the beginning of a path. The shell does not expand ~ inside a settings file, or in a flag such as
// --data=~/x. expandHome refuses a path that begins with an unexpanded variable such as $HOME, because kcoord would otherwise
// create a folder named "$HOME".
func expandHome(s Setting) Setting {
	if isPath(s.Key) && strings.HasPrefix(s.Value, "$") && s.err == nil {
		reason := cmp.Or(s.unresolved, "kcoord does not expand variables")
		s.err = fmt.Errorf("config: %s %s begins with $, but %s: write the full path", s.Key, s.Source, reason)
	}
	rest, ok := strings.CutPrefix(s.Value, "~")
	if !ok || !isPath(s.Key) {
		return s
	}
	if home, err := os.UserHomeDir(); err == nil && (rest == "" || os.IsPathSeparator(rest[0])) {
		s.Value = filepath.Join(home, rest)
	} else {
		s.err = fmt.Errorf("config: %s %s begins with ~, but this home folder is unknown: write the full path", s.Key, s.Source)
	}
	return s
}
