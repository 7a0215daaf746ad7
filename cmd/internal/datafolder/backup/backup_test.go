package backup

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// released returns a backup that kcoord backup save has written. Never replace it: every release must read it.
func released(t *testing.T) []byte {
	file, err := os.ReadFile("testdata/format1.backup")
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestFormat1(t *testing.T) {
	file := released(t)
	d, err := Verify(bytes.NewReader(file))
	if err != nil || d.Groups != 1 || d.Offsets != 1 || d.Shards != 50 || d.MetadataVersion != "4.4-IV2" || d.SHA256 != fmt.Sprintf("%x", sha256.Sum256(file)) {
		t.Errorf("%+v, %v", d, err)
	}
}

func TestEveryChangeIsRefused(t *testing.T) {
	file := released(t)
	for i := range file {
		if _, err := Verify(bytes.NewReader(file[:i])); err == nil || i >= len(magic) && !errors.Is(err, errTruncated) {
			t.Errorf("the first %d bytes: %v", i, err)
		}
		damaged := bytes.Clone(file)
		damaged[i] ^= 1 << (i % 8)
		if _, err := Verify(bytes.NewReader(damaged)); !usererror.Is(err) {
			t.Errorf("a wrong bit in byte %d: %v", i, err)
		}
	}
	if _, err := Verify(bytes.NewReader(append(file, 0))); !errors.Is(err, errDamaged) {
		t.Errorf("an extra byte: %v", err)
	}
}

func TestNewerBackupIsRefused(t *testing.T) {
	var newerVersion bytes.Buffer
	w, err := NewWriter(&newerVersion)
	d, readErr := Read(bytes.NewReader(released(t)), func(key, value []byte) error {
		return w.Add(key, bytes.ReplaceAll(value, []byte("4.4-IV2"), []byte("9.9-IV0")))
	})
	_, finishErr := w.Finish(d.Source)
	if err := errors.Join(err, readErr, finishErr); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{newerVersion.String(), "kcoord backup 2\n"} {
		if _, err := Verify(strings.NewReader(file)); err == nil || !strings.Contains(err.Error(), "or a newer one") {
			t.Errorf("%.16q: %v", file, err)
		}
	}
}
