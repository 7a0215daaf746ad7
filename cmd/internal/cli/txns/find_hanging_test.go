package txns

import (
	"strings"
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

func TestNoAbortOfADecidedCommit(t *testing.T) {
	text := hangingAdvice([]*adminpb.HangingTransaction{{Topic: "t", ProducerId: 7}})
	if strings.Contains(text, "txns abort") || !strings.HasSuffix(text, "\n  --topic t --partition 0 --producer-id 7 --producer-epoch 0\n") {
		t.Error(text)
	}
}

// TestFindHangingIncomplete checks that the command fails if some partitions could not be searched.
func TestFindHangingIncomplete(t *testing.T) {
	for _, output := range []string{"table", "json"} {
		a := &cli.AdminFlags{Output: output}
		if err := printHanging(a, &adminpb.FindHangingResponse{}); err != nil {
			t.Errorf("%s: error after a complete search: %v", output, err)
		}
		err := printHanging(a, &adminpb.FindHangingResponse{NotAsked: []string{"t-0: no leader"}})
		if err == nil || !strings.Contains(err.Error(), "t-0: no leader") {
			t.Errorf("%s: the error after an incomplete search is %v", output, err)
		}
	}
}
