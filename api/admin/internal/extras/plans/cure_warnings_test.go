package plans

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/internal/membercheck"
)

func TestCureWarnsOnlyOfRecordsThatItSkips(t *testing.T) {
	for offset, want := range map[int64]bool{0: false, 5: true} {
		refused := &membercheck.Record{Topics: map[string]membercheck.Topic{
			"t": {Partitions: map[int32]*membercheck.Partition{0: {WayBack: -1, Refused: offset}}},
		}}
		warnings := fmt.Sprint(cureWarnings(&Cure{}, refused, []Change{{Topic: "t", New: &offset}}, nil))
		if strings.Contains(warnings, "past the refused records of t-0") != want {
			t.Errorf("a cure to the refused offset %d warns: %s", offset, warnings)
		}
	}
}
