package diskspace

import (
	"errors"
	"os"
	"testing"
)

func TestDropHoles(t *testing.T) {
	f := Folder(t.TempDir())
	expect := func(file string, err error, want int64) {
		t.Helper()
		err = errors.Join(err, f.DropHoles())
		_, _, held := f.Measure()
		if err != nil || held != want {
			t.Errorf("%s: the reserve is %d, want %d (%v)", file, held, want, err)
		}
	}
	expect("no file", nil, 0)
	expect("a whole file", f.Hold(1<<20), 1<<20)
	expect("a file with a hole", os.Truncate(f.file(), 8<<20), 0)
}
