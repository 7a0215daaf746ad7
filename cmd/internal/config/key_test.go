package config

import (
	"strings"
	"testing"
)

// A key's form decides how kcoord reads its value, and its text tells the user. Both must say the same.
func TestFormsAgreeWithTheirTexts(t *testing.T) {
	for _, k := range table {
		if k.form.isList() != strings.Contains(k.Allowed, "list") || k.form.hasHosts() != strings.Contains(k.Allowed, "HOST") {
			t.Errorf("%s has form %d, but must be %s", k.Name, k.form, k.Allowed)
		}
		if list, isChoice := strings.CutPrefix(k.Allowed, "one of "); isChoice && list != strings.Join(k.choices, ", ") {
			t.Errorf("%s has the choices %q, but must be %s", k.Name, k.choices, k.Allowed)
		}
	}
}
