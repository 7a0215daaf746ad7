package shard_test

import (
	"os"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
)

func TestSavedFailuresAreNoScripts(t *testing.T) {
	t.Chdir(t.TempDir())
	err := os.CopyFS("testdata", fstest.MapFS{
		"rapid.txt":                {Data: []byte("run\nhello\n----\n> hello\n")},
		"rapid/TestX/TestX-1.fail": {Data: []byte("# draw n: 1\nv0.4.8#1\n0x1\n")},
		"fuzz/FuzzX/1":             {Data: []byte("go test fuzz v1\nint(1)\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	shardtest.RunScripts(t, func(*testing.T) (func(string), *shardtest.Transcript) {
		return func(line string) { lines = append(lines, line) }, new(shardtest.Transcript)
	})
	if !slices.Equal(lines, []string{"hello"}) {
		t.Errorf("ran %q, want only the script's line", lines)
	}
}
