//go:build helm

package chart

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestReleasedChartRunsItsImage(t *testing.T) {
	chart := filepath.Join(t.TempDir(), "chart.tgz")
	rig.Output(t, exec.Command("../../../scripts/package-chart.sh", "1.2.3-rc.1", chart))
	out, err := rig.Helm(t, "template", chart, upstream)
	rig.Check(t, err)
	for _, want := range []string{`image: "kcoord:1.2.3-rc.1"`, "helm.sh/chart: kcoord-1.2.3-rc.1"} {
		if !strings.Contains(out, want) {
			t.Errorf("the objects lack %s", want)
		}
	}
}
