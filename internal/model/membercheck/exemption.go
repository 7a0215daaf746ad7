package membercheck

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// Pattern assigns a policy for commits without a member to all groups whose ids match Regexp.
type Pattern[Policy any] struct {
	Regexp *regexp.Regexp
	Policy Policy
}

// Exemption returns the instruction that tells an operator how to let a group commit without a member.
func Exemption(id string) string {
	return fmt.Sprintf(`add "%s=allow" to transaction.offset.commit.legacy.groups in each kcoord, and run kcoord config reload`, Escape(id))
}

var plainID = regexp.MustCompile(`^[\pL\pN_.][\pL\pN_.:/@-]*$`)

// Escape formats a group id as an entry of the setting transaction.offset.commit.legacy.groups. The entry matches only that
// group. If YAML or the setting's parser could misread the id, the entry is a regular expression without wildcards, such as
// (a[,]b). Where possible, Escape uses brackets instead of backslashes, because a properties file would remove backslashes.
func Escape(id string) string {
	if plainID.MatchString(id) {
		return id
	}
	if id == "" {
		return "(|)"
	}
	var name strings.Builder
	for i, c := range id {
		switch {
		case unicode.IsLetter(c), unicode.IsNumber(c), c == '_', c == '-' && i > 0:
			name.WriteRune(c)
		case unicode.IsPrint(c) && c != unicode.ReplacementChar && !strings.ContainsRune(`\^"'`, c):
			fmt.Fprintf(&name, "[%c]", c)
		default:
			fmt.Fprintf(&name, `\x{%x}`, c)
		}
	}
	return "(" + name.String() + ")"
}
