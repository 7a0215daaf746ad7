package datafolder

import "testing"

// TestClusterIDIsKept checks that characters with a meaning in properties files survive in a cluster id. Otherwise the
// folder would refuse its own cluster at the next start.
func TestClusterIDIsKept(t *testing.T) {
	for _, id := range []string{"MkU3OEVBNTcwNTJENDM2Qk", "a=b:c d", "=a", "#a", `a\u`, `a\`} {
		folder := t.TempDir()
		if err := writeCluster(folder, id); err != nil {
			t.Fatal(err)
		}
		if got, err := ClusterOf(folder); got != id || err != nil {
			t.Errorf("%q is read as %q, %v", id, got, err)
		}
	}
}
