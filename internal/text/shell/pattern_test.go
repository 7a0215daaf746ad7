package shell

import (
	"regexp"
	"testing"
)

func TestPattern(t *testing.T) {
	for name, other := range map[string]string{"a.b": "a-b", `a\.b`: `a\-b`, "a+": "aa", "": "a", "(": "", `\\.`: `\.`} {
		if re := regexp.MustCompile("^(?:" + Pattern(name) + ")$"); !re.MatchString(name) || re.MatchString(other) || Pattern(name) == "" {
			t.Errorf("the pattern for %q is %q", name, Pattern(name))
		}
	}
}
