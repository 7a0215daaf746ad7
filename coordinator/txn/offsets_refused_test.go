package txn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestCommitsWithoutMemberAreExplained(t *testing.T) {
	for _, refusal := range []*kerr.Error{kerr.UnknownMemberID, kerr.UnsupportedForMessageFormat} {
		m := RefusedMember{Group: "g", Generation: -1, Code: refusal.Code}
		if !m.IsStale() || m.words() != "they name no member" {
			t.Errorf("%s: is an event: %t; its words: %q", refusal.Message, m.IsStale(), m.words())
		}
	}
}
