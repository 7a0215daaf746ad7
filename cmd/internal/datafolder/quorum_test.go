package datafolder

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFormatRefusesFolderOfKafka(t *testing.T) {
	for _, text := range []string{"version=1\ncluster.id=kafka\nnode.id=0\n", "version=0\ncluster.id=kafka\nbroker.id=0\n"} {
		folder := t.TempDir()
		file := filepath.Join(folder, metaFile)
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		err := Format(folder, Membership{ClusterID: "quorum", NodeID: 2, DirectoryID: RandomUUID()})
		if after, _ := os.ReadFile(file); err == nil || string(after) != text {
			t.Errorf("the file contains %q, error %v", after, err)
		}
	}
}

func TestFormatAcceptsNewVolume(t *testing.T) {
	folder := t.TempDir()
	if err := os.MkdirAll(filepath.Join(folder, LogFolder, "lost+found"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := Format(folder, Membership{ClusterID: "quorum", NodeID: 2, DirectoryID: RandomUUID()}); err != nil {
		t.Error(err)
	}
}
