package datafolder

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/kcoord/kcoord/internal/text/textfile"
)

// Errors tell operators to write these files.
func TestEditedFilesMayHaveBOM(t *testing.T) {
	folder := t.TempDir()
	if err := ClaimShards(folder, ShardsFile, 50); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{ShardsFile: "50", epochFile: "2000000000", metaFile: "node.id=7"} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(textfile.BOM+text+"\r\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := ClaimShards(folder, ShardsFile, 50); err != nil {
		t.Error(err)
	}
	if epoch, err := LowestEpoch(folder, 0); err != nil || epoch != 2000000001 || StoredEpoch(folder) != 2000000000 {
		t.Errorf("the epoch is %d, %v", epoch, err)
	}
	if m, err := readMeta(folder); err != nil || m["node.id"] != "7" {
		t.Errorf("the file has %v, %v", m, err)
	}
}
