package versions

import (
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

func TestRefusalWithAnOlderServer(t *testing.T) {
	for want, plan := range map[string]*adminpb.DowngradePlan{
		"": {},
		"the downgrade to 3.9 would lose data, as listed in the plan":                  {Losses: []*adminpb.DowngradeLoss{{}}},
		"the downgrade to 3.9 is not backward compatible (-o wide lists the versions)": {Between: []*adminpb.IncompatibleVersion{{}}},
	} {
		plan.To = "3.9"
		if got := refusalOf(plan); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
