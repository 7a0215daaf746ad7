package metadataversion

import (
	"strings"
	"testing"
)

func TestEmptyStoreNeedsForceAcrossIncompatibleVersions(t *testing.T) {
	incompatible := []Version{V0_10_1_IV0, V0_11_0_IV0, V2_1_IV0, V2_1_IV1, V2_3_IV0, V4_0_IV0, V4_0_IV2, V4_1_IV0, V4_2_IV0, V4_2_IV1}
	for from := range All() {
		for to := range All() {
			var want []string
			for _, v := range incompatible {
				if to < v && v <= from {
					want = append(want, v.String())
				}
			}
			got := NewPlanner(TargetOf(from), TargetOf(to)).Plan().Refusal()
			namesAll := strings.Contains(got, "crosses "+strings.Join(want, ", ")+", which")
			if want == nil && got != "" || want != nil && !namesAll {
				t.Fatalf("from %s to %s: the refusal is %q, want the versions %v", from, to, got, want)
			}
		}
	}
}
