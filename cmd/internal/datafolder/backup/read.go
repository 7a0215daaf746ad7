package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/klauspost/compress/s2"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/storage"
)

// maxField limits the length of a field in a backup, so that a corrupt length cannot allocate too much memory. It is far above
// the size of the largest record batch.
const maxField = 128 << 20

var (
	errNoBackup  = usererror.Errorf("this is not a backup of kcoord: use a file from kcoord backup save")
	errTruncated = usererror.Errorf("the backup is truncated: copy it again, or use another backup")
	errDamaged   = usererror.Errorf("the backup is damaged: copy it again, or use another backup")
)

// Description describes an intact backup.
type Description struct {
	Source   `yaml:",inline"`
	Contents `yaml:",inline"`
	Bytes    int64  `yaml:"bytes"`
	SHA256   string `yaml:"sha256"` // the checksum of the whole file
}

// Verify reads a whole backup. It fails if the backup is truncated, damaged, or too new for this build.
func Verify(in io.Reader) (Description, error) {
	return Read(in, func(_, _ []byte) error { return nil })
}

// Read is like Verify, and also visits the keys and values. They can be trusted only after Read has succeeded. Errors of
// in and of visit are returned unchanged.
func Read(in io.Reader, visit func(key, value []byte) error) (d Description, err error) {
	f := &file{in: bufio.NewReaderSize(in, blockSize), sum: sha256.New()}
	if err := f.readFormat(); err != nil {
		return d, err
	}
	body := s2.NewReader(f, s2.ReaderMaxBlockSize(blockSize)) // does not read beyond the current block
	var previous, key, value []byte
	for {
		if key, err = readField(body, key); err == nil {
			value, err = readField(body, value)
		}
		if err != nil {
			return d, f.failure()
		}
		if len(key) == 0 {
			break
		}
		if err = d.Add(key, value); errors.Is(err, storage.ErrCorrupt) || bytes.Compare(previous, key) >= 0 {
			return d, errDamaged
		}
		if err == nil {
			err = visit(key, value)
		}
		if err != nil {
			return d, err
		}
		previous, key = key, previous
	}
	if err := f.readChecksum(); err != nil {
		return d, err
	}
	if json.Unmarshal(value, &d.Source) != nil || min(d.Shards, d.TxnShards) < 1 || d.Shards > int(coordinator.TxnShards) || strings.Contains(d.KafkaCluster, "\n") {
		return d, errDamaged
	}
	d.Bytes, d.SHA256 = f.size, fmt.Sprintf("%x", f.sum.Sum(nil))
	return d, nil
}

func readField(body *s2.Reader, buffer []byte) ([]byte, error) {
	size, err := binary.ReadUvarint(body)
	if err != nil || size > maxField {
		return nil, errDamaged
	}
	buffer = slices.Grow(buffer[:0], int(size))[:size]
	_, err = io.ReadFull(body, buffer)
	return buffer, err
}

// file reads a backup, and computes the checksum of the bytes that it reads. It keeps the latest read error to tell a truncated
// backup from a damaged one, because package s2 reports both in the same way.
type file struct {
	in   *bufio.Reader
	sum  hash.Hash
	size int64
	err  error
}

func (f *file) Read(p []byte) (n int, err error) {
	n, f.err = f.in.Read(p)
	f.sum.Write(p[:n])
	f.size += int64(n)
	return n, f.err
}

// failure returns the reason why the file could not be decoded.
func (f *file) failure() error {
	switch {
	case f.err == nil:
		return errDamaged
	case errors.Is(f.err, io.EOF):
		return errTruncated
	}
	return f.err
}

func (f *file) readFormat() error {
	start, err := f.in.Peek(len(magic) + 8)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	line, _, _ := strings.Cut(string(start), "\n")
	number, isBackup := strings.CutPrefix(line, magic)
	switch version, _ := strconv.Atoi(number); {
	case !isBackup:
		return errNoBackup
	case version > format:
		return usererror.Errorf("the backup has format %d, and this build knows formats up to %d: use the release of kcoord that saved it, or a newer one", version, format)
	}
	if _, err := io.CopyN(io.Discard, f, int64(len(line)+1)); err != nil {
		return f.failure()
	}
	return nil
}

// readChecksum checks that the rest of the file is its checksum.
func (f *file) readChecksum() error {
	want := f.sum.Sum(nil)
	rest, err := io.ReadAll(io.LimitReader(f, sha256.Size+1))
	if err != nil || len(rest) < sha256.Size {
		return f.failure()
	}
	if !bytes.Equal(rest, want) {
		return errDamaged
	}
	return nil
}
