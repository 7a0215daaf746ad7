package plans

import (
	"fmt"
	"testing"

	"github.com/kcoord/kcoord/internal/cluster"
)

func TestOnlyAnUnmovedOffsetKeepsItsMetadata(t *testing.T) {
	for _, c := range []struct {
		offset  int64
		isExact bool
		want    string
	}{{5, false, "3/m"}, {6, false, "-1/"}, {5, true, "-1/"}} {
		changes := []Change{{Topic: "t", Current: new(int64(5)), New: &c.offset}}
		keepUnmoved(changes, []cluster.Offset{{Topic: "t", Offset: 5, LeaderEpoch: 3, Metadata: "m"}}, c.isExact)
		if got := fmt.Sprint(orMinusOne(changes[0].LeaderEpoch), "/", changes[0].Metadata); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
