package cli

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestEachShowsItsProgress(t *testing.T) {
	out, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer func(stderr *os.File) { os.Stderr = stderr; out.Close() }(os.Stderr)
	os.Stderr = out
	synctest.Test(t, func(*testing.T) {
		_ = Each("planning", make([]int, 25), func(int) (int, error) {
			time.Sleep(time.Second)
			return 0, nil
		}, func(int, int, error) error { return nil })
	})
	if got, _ := os.ReadFile(out.Name()); string(got) != "kcoord: planning: 40%\nkcoord: planning: 80%\n" {
		t.Errorf("the progress is %q", got)
	}
}
