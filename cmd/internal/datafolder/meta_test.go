package datafolder

import (
	"os"
	"path/filepath"
	"testing"
)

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

func TestAuthorizerIsRemembered(t *testing.T) {
	folder := t.TempDir()
	expect := func(when string, err error, want bool) {
		t.Helper()
		if got := HadNoAuthorizer(folder); err != nil || got != want {
			t.Errorf("%s: HadNoAuthorizer is %t (%v)", when, got, err)
		}
	}
	expect("in a new folder", nil, false)
	expect("in a folder of a release", os.MkdirAll(filepath.Join(folder, LogFolder, "file"), 0o700), true)
	expect("with an authorizer", RememberAuthorizer(folder, true), false)
	expect("without an authorizer", RememberAuthorizer(folder, false), true)
}

func TestHostACLsAreRemembered(t *testing.T) {
	folder := t.TempDir()
	if had := HadHostACLs(folder); had != nil {
		t.Errorf("a new folder says %t", *had)
	}
	for _, areAny := range []bool{false, true} {
		err := RememberHostACLs(folder, areAny)
		if had := HadHostACLs(folder); err != nil || had == nil || *had != areAny {
			t.Errorf("%t: got %v and %v", areAny, had, err)
		}
	}
}
