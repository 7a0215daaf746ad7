package raftlog

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/internal/pebblecheck"
)

// manifest describes a snapshot in a stream. The stream consists of the manifest's length in 4 bytes, the manifest as
// JSON, the contents of the files, and the SHA-256 of all that.
type manifest struct {
	Term       storage.Term `json:"term"`
	Index      uint64       `json:"index"`
	Membership []byte       `json:"membership"`
	Epoch      int32        `json:"epoch"`
	Files      []file       `json:"files"`
}

type file struct {
	Name string `json:"name"` // relative to the snapshot's folder
	Size int64  `json:"size"`
}

// maxManifest has room for more than 100,000 files.
const maxManifest = 8 << 20

// Send writes the snapshot as a stream for Receive.
func (s *Snapshot) Send(w io.Writer) error {
	files, err := s.listFiles("", nil)
	if err != nil {
		return fmt.Errorf("send a snapshot: %w", err)
	}
	text, err := json.Marshal(manifest{s.At.Term, s.At.Index, s.Membership, s.epoch, files})
	if err != nil {
		return fmt.Errorf("send a snapshot: %w", err)
	}
	sum := sha256.New()
	summed := io.MultiWriter(w, sum)
	_, err = summed.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...))
	for i := 0; i < len(files) && err == nil; i++ {
		err = s.sendFile(summed, files[i])
	}
	if err == nil {
		_, err = w.Write(sum.Sum(nil))
	}
	if err != nil {
		return fmt.Errorf("send a snapshot: %w", err)
	}
	return nil
}

// listFiles appends the files in a folder of the snapshot, and in its subfolders.
func (s *Snapshot) listFiles(folder string, files []file) ([]file, error) {
	names, err := s.fs.List(s.fs.PathJoin(s.dir, folder))
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		name = path.Join(folder, name)
		info, err := s.fs.Stat(s.fs.PathJoin(s.dir, name))
		if err != nil {
			return nil, err
		}
		if !info.IsDir() {
			files = append(files, file{name, info.Size()})
		} else if files, err = s.listFiles(name, files); err != nil {
			return nil, err
		}
	}
	return files, nil
}

func (s *Snapshot) sendFile(w io.Writer, f file) error {
	name := s.fs.PathJoin(s.dir, f.Name)
	if err := pebblecheck.CheckTable(s.fs, name); err != nil {
		return s.failIfDamaged(err)
	}
	in, err := s.fs.Open(name)
	if err != nil {
		return err
	}
	_, err = io.CopyN(w, in, f.Size)
	return errors.Join(err, in.Close())
}

// Receive reads exactly one stream of Send, and stores it for Install. The caller must close the snapshot.
func (s *Store) Receive(r io.Reader) (*Snapshot, error) {
	snap := s.newSnapshot()
	if err := snap.receive(r); err != nil {
		return nil, fmt.Errorf("receive a snapshot: %w", errors.Join(err, snap.Close()))
	}
	return snap, nil
}

func (s *Snapshot) receive(r io.Reader) error {
	sum := sha256.New()
	summed := io.TeeReader(r, sum)
	m, err := readManifest(summed)
	if err != nil {
		return err
	}
	s.At, s.Membership, s.epoch = Position{m.Term, m.Index}, m.Membership, m.Epoch
	for _, f := range m.Files {
		if err := s.receiveFile(summed, f); err != nil {
			return err
		}
		s.Size += f.Size
	}
	var sent [sha256.Size]byte
	if _, err := io.ReadFull(r, sent[:]); err != nil {
		return err
	}
	if !bytes.Equal(sent[:], sum.Sum(nil)) {
		return fmt.Errorf("%w: wrong checksum", storage.ErrCorrupt)
	}
	return s.check()
}

func readManifest(r io.Reader) (m manifest, err error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return m, err
	}
	if size > maxManifest {
		return m, fmt.Errorf("%w: the list of files has %d bytes", storage.ErrCorrupt, size)
	}
	text := make([]byte, size)
	if _, err := io.ReadFull(r, text); err != nil {
		return m, err
	}
	err = json.Unmarshal(text, &m)
	return m, err
}

// receiveFile stores, syncs and checks a file. Pebble syncs the folder when Install opens the database.
func (s *Snapshot) receiveFile(r io.Reader, f file) error {
	if !filepath.IsLocal(f.Name) {
		return fmt.Errorf("%w: the file %q is outside the snapshot", storage.ErrCorrupt, f.Name)
	}
	name := s.fs.PathJoin(s.dir, f.Name)
	if err := s.fs.MkdirAll(s.fs.PathDir(name), 0o755); err != nil {
		return err
	}
	out, err := s.fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = io.CopyN(out, r, f.Size)
	if err := errors.Join(err, out.Sync(), out.Close()); err != nil {
		return err
	}
	return pebblecheck.CheckTable(s.fs, name)
}
