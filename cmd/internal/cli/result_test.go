package cli

import (
	"strings"
	"testing"
)

func TestKeysOfJSONAreStrings(t *testing.T) {
	var out strings.Builder
	if err := PrintResult(&out, "json", map[int32]string{1: "present"}, ""); err != nil || out.String() != `{"1":"present"}`+"\n" {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
