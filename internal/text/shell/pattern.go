package shell

import (
	"cmp"
	"regexp"
	"strings"
)

// Pattern returns a regular expression that matches only one name. It puts dots in brackets, because a backslash would
// make Command encode the most common names.
func Pattern(name string) string {
	return cmp.Or(strings.ReplaceAll(regexp.QuoteMeta(name), `\.`, "[.]"), "()")
}
