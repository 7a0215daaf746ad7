package datafolder

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
	"github.com/kcoord/kcoord/api/kafka/hostacl"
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
	encoded := &kmsg.DescribeACLsResponse{Version: 3, Resources: accesstest.ACLs("deny User:bob 10.0.0.7 read topic a")}
	withHost := hostacl.Decode(encoded.AppendTo([]byte{0}))
	for _, set := range []*hostacl.Set{{}, withHost, {}, withHost} {
		err, areAny := RememberHostACLs(folder, set), set == withHost
		had, last := HadHostACLs(folder), LastHostACLs(folder)
		if err != nil || had == nil || *had != areAny || (last != nil) != areAny || areAny && !last.Equal(set) {
			t.Fatalf("%t: got %v, %v and %v", areAny, had, last, err)
		}
	}
	file := filepath.Join(folder, hostACLsFile)
	content, _ := os.ReadFile(file)
	if err := os.WriteFile(file, bytes.Replace(content, []byte("bob"), []byte("rob"), 1), 0o600); err != nil || LastHostACLs(folder).WhyUnknown() == nil {
		t.Errorf("a damaged file counts (%v)", err)
	}
	if err := os.Remove(file); err != nil || LastHostACLs(folder).WhyUnknown() == nil { // as in a folder of 0.8.0
		t.Errorf("the ACLs are known without their file (%v)", err)
	}
}
