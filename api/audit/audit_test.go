package audit

import (
	"bytes"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
)

func TestOffsets(t *testing.T) {
	for _, tc := range []struct {
		group   string
		changes []group.OffsetChange
		want    string
	}{
		{
			"payments",
			[]group.OffsetChange{{Topic: "orders", Partition: 1, Expected: -1, New: 3}, {Topic: "orders", Expected: 4, New: 10}, {Topic: "clicks", Expected: 7, New: -1}},
			`"changes":["clicks-0: 7 to none","orders-0: 4 to 10","orders-1: none to 3"],"client":"10.0.0.7:5000","user":"alice",` +
				`"undo":"kcoord offsets set payments clicks:0=7 orders:0=4 --yes && kcoord offsets delete payments --topic orders:1 --yes"`,
		},
		{ // a request may name a partition twice, but a command may not
			"it's", []group.OffsetChange{{Topic: "t", Expected: 1, New: -1}, {Topic: "t", Expected: 1, New: -1}},
			`"undo":"kcoord offsets set it%27s t:0=1 --yes --percent-encoded"`,
		},
	} {
		var out bytes.Buffer
		Offsets(zerolog.New(&out), Caller{Address: "10.0.0.7:5000", User: "alice"}, tc.group, tc.changes, "changed")
		if !strings.Contains(out.String(), tc.want) {
			t.Errorf("%s\nis not in\n%s", tc.want, out.String())
		}
	}
}

// TestManyOffsets checks that many changes are logged in several lines, and that no change is missing.
func TestManyOffsets(t *testing.T) {
	changes := make([]group.OffsetChange, 250)
	for i := range changes {
		changes[i] = group.OffsetChange{Topic: "t", Partition: int32(i), Expected: int64(i), New: 9}
	}
	var out bytes.Buffer
	Offsets(zerolog.New(&out), Caller{}, "g", changes, "changed")
	if lines := strings.Count(out.String(), "\n"); lines != 3 || strings.Count(out.String(), "to 9") != 250 {
		t.Errorf("%d lines: %s", lines, out.String())
	}
}
