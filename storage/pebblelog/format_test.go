package pebblelog

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
)

func TestFormat(t *testing.T) {
	cases := []struct {
		name  string
		files map[string]string
		want  []string // nil if the folder can be opened
	}{
		{"no folder", nil, nil},
		{"a fresh volume", map[string]string{"lost+found": ""}, nil},
		{"a first start that was cut off", map[string]string{"LOCK": "", "FORMAT.new": "kcoord sto"}, nil},
		{"a later format", map[string]string{"FORMAT": "kcoord storage format 3\nwhatever"}, []string{"format 3", "knows formats up to 2", "newer"}},
		{"an unreadable format", map[string]string{"FORMAT": "\x00\x01\x02"}, []string{`"\x00\x01\x02"`, "restore the file"}},
		{"an empty format", map[string]string{"FORMAT": ""}, []string{`""`}},
		{"somebody else's folder", map[string]string{"notes.txt": "mine"}, []string{`"notes.txt"`, "folder of its own"}},
		{"a broker's folder", map[string]string{"meta.properties": "version=1"}, []string{`"meta.properties"`}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "parent", "data")
			if c.files != nil {
				if err := os.MkdirAll(dir, 0o755); err != nil {
					t.Fatal(err)
				}
			}
			for name, text := range c.files {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			opts := smallOptions(nil)
			opts.FS = nil
			b, err := Open(dir, logtest.Index, opts)
			if c.want == nil {
				if err != nil {
					t.Fatal(err)
				}
				if err := b.Close(); err != nil {
					t.Fatal(err)
				}
				text, _ := os.ReadFile(filepath.Join(dir, "FORMAT"))
				if !strings.HasPrefix(string(text), "kcoord storage format 1\n") {
					t.Fatalf("FORMAT is %q", text)
				}
				return
			}
			if err == nil {
				b.Close()
				t.Fatal("it opened")
			}
			if !errors.Is(err, storage.ErrFormat) || !strings.Contains(err.Error(), dir) || strings.Contains(err.Error(), "\n") {
				t.Errorf("the error is %v", err)
			}
			for _, want := range c.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("the error does not say %q: %v", want, err)
				}
			}
			left, _ := os.ReadDir(dir)
			if len(left) != len(c.files) {
				t.Errorf("the refused folder now holds %v", left)
			}
		})
	}
}

// TestMissingDatabase deletes the database of a used folder, which must not be opened as a new one. If FORMAT still has
// its temporary name, the first start was interrupted, and the folder can be opened.
func TestMissingDatabase(t *testing.T) {
	for _, empty := range []bool{false, true} {
		dir := t.TempDir()
		opts := smallOptions(nil)
		opts.FS = nil
		if err := mustOpen(t, dir, opts).Close(); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(filepath.Join(dir, "db")); err != nil {
			t.Fatal(err)
		}
		if empty {
			if err := os.Mkdir(filepath.Join(dir, "db"), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		_, err := Open(dir, logtest.Index, opts)
		if !errors.Is(err, storage.ErrCorrupt) || !strings.Contains(err.Error(), "db is gone") {
			t.Fatalf("without db: %v", err)
		}
		if err := os.Rename(filepath.Join(dir, "FORMAT"), filepath.Join(dir, "FORMAT.new")); err != nil {
			t.Fatal(err)
		}
		if err := mustOpen(t, dir, opts).Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestFormatIsDurable crashes right after a folder was created.
func TestFormatIsDurable(t *testing.T) {
	fs := vfs.NewCrashableMem()
	b := mustOpen(t, "parent/data", noFoldOptions(fs))
	after := fs.CrashClone(vfs.CrashCloneCfg{})
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := readFormat(after, "parent/data"); err != nil {
		t.Fatal(err)
	}
	if err := mustOpen(t, "parent/data", noFoldOptions(after)).Close(); err != nil {
		t.Fatal(err)
	}
}

func TestLaterPebbleFormatIsNoDamage(t *testing.T) {
	for _, version := range []string{"024", "099"} { // pebble knows only the first
		dir, opts := t.TempDir(), smallOptions(nil)
		opts.FS = nil
		b, err := Open(dir, logtest.Index, opts)
		if err != nil {
			t.Fatal(err)
		}
		marker := filepath.Join(dir, dbFolder, "marker.format-version.000099."+version)
		if err := errors.Join(b.Close(), os.WriteFile(marker, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		_, err = Open(dir, logtest.Index, opts)
		if !errors.Is(err, storage.ErrFormat) || !strings.HasSuffix(err.Error(), "or a newer one") {
			t.Errorf("format %s: %v", version, err)
		}
	}
}
