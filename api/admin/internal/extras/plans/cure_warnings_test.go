package plans

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/membercheck"
)

func TestCureWarnsOnlyOfRecordsThatItSkips(t *testing.T) {
	for offset, want := range map[int64]bool{0: false, 5: true} {
		refused := membercheck.Decode(nil)
		refused.Refuse(time.Now(), membercheck.Client{}, membercheck.Producer{}, []membercheck.Offset{{TopicPartition: entity.PartitionOf("t", 0), Offset: offset, Committed: -1}})
		warnings := fmt.Sprint(cureWarnings(&Cure{}, refused, []Change{{Topic: "t", New: &offset}}, nil))
		if strings.Contains(warnings, "past the refused records of t-0") != want {
			t.Errorf("a cure to the refused offset %d warns: %s", offset, warnings)
		}
	}
}
