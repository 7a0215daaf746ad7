package shell

import (
	"cmp"
	"regexp"
	"strings"
)

// Pattern returns a regular expression that matches only the given name. It escapes a dot as [.] and not with a backslash. Dots
// are common in names, and a backslash would force Command to percent-encode its arguments.
func Pattern(name string) string {
	return cmp.Or(strings.ReplaceAll(regexp.QuoteMeta(name), `\.`, "[.]"), "()")
}
