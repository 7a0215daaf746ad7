package main

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The header of an old batch counts its records. That must not disturb the stream of a large batch.
func TestDumpOfALargeOldBatch(t *testing.T) {
	const records = 20_000
	message := func(m kmsg.MessageV1) []byte {
		m.Magic = 1
		b := m.AppendTo(nil)
		binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
		binary.BigEndian.PutUint32(b[12:], crc32.ChecksumIEEE(b[16:]))
		return b
	}
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	for i := range int32(records) {
		key, value := kmsg.OffsetCommitKey{Version: 1, Group: "g", Topic: "t", Partition: i}, kmsg.OffsetCommitValue{Version: 1}
		if _, err := w.Write(message(kmsg.MessageV1{Offset: int64(i), Key: key.AppendTo(nil), Value: value.AppendTo(nil)})); err != nil {
			t.Fatal(err)
		}
	}
	folder := filepath.Join(t.TempDir(), "__consumer_offsets-0")
	if err := errors.Join(w.Close(), os.Mkdir(folder, 0o700)); err != nil {
		t.Fatal(err)
	}
	segment := message(kmsg.MessageV1{Offset: records - 1, Attributes: 1, Value: compressed.Bytes()})
	if err := os.WriteFile(filepath.Join(folder, "00000000000000000000.log"), segment, 0o600); err != nil {
		t.Fatal(err)
	}
	out, code := output(t, "log", "dump", folder, "--group", "g", "--batches", "-o", "json")
	if lines := bytes.Count(out, []byte("\n")); code != 0 || lines != records+1 {
		t.Errorf("exit code %d, and %d lines", code, lines)
	}
}
