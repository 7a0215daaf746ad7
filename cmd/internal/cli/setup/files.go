package setup

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/textfile"
)

// paths are the folders that kcoord's installation packages use.
type paths struct{ etc, data, dropIns, units, movedCopy string }

func pathsBelow(root string) paths {
	return paths{root + "/etc/kcoord", root + "/var/lib/kcoord", root + "/usr/share/kcoord/sidecar", root + "/etc/systemd/system", root + "/run/kcoord-broker.properties"}
}

func (p paths) own(name string) string { return filepath.Join(p.etc, name) }

// The files in /etc/kcoord.
const (
	settingsFile = "kcoord.yaml"
	tokensFile   = "tokens"
	nodeFile     = "node.pem"
	quorumCAFile = "quorum-ca.pem"
	brokerCAFile = "broker-ca.pem"
	accountFile  = "account.pem"
	issuerFile   = "issuer.pem"
	moveFile     = config.MoveFile
	recordFile   = "init.json"
)

// packagedSettings is the checksum of the kcoord.yaml that the packages install.
const packagedSettings = "3bb5256be0252c2278e5c59250cc1111080d616ab47dda1945d33c9667dfc698"

// file is a file that init installs.
type file struct {
	path     string
	content  []byte
	uid, gid int // -1 means root
	mode     fs.FileMode
}

// write replaces the file atomically. It sets the owner and the mode first, so that no other user can ever read a secret.
func (f file) write() error {
	temporary, err := os.CreateTemp(filepath.Dir(f.path), ".kcoord-init-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(temporary.Name()) }() // needed only after an error
	_, err = temporary.Write(f.content)
	if err := errors.Join(err, temporary.Chown(f.uid, f.gid), temporary.Chmod(f.mode), temporary.Sync(), temporary.Close()); err != nil {
		return err
	}
	return os.Rename(temporary.Name(), f.path)
}

// readIfExists returns the content of a file, or nil if the file does not exist. The content of an empty file is not nil.
func readIfExists(path string) ([]byte, error) {
	content, err := textfile.Keys.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, usererror.Mark(err)
	}
	return append([]byte{}, content...), nil
}

// record is the state that a run of kcoord init saves for later runs.
type record struct {
	Checksums  map[string][]string `json:"checksums"` // by path: the checksums of all versions that init has written
	Lines      []line              `json:"lines"`
	QuorumPort int                 `json:"quorumPort"` // 0 unless the operator has chosen it
	Joined     *joined             `json:"joined,omitempty"`
	// Listeners has the values of listenerKeys from which init has derived Lines and kcoord's settings.
	Listeners map[string]string `json:"listeners,omitempty"`
	// Appended has the lines of an earlier move, while server.properties still contains them.
	Appended []line `json:"appended,omitempty"`
	// MustMove is true once clients may depend on this sidecar. The broker then never starts with its own ports.
	MustMove bool `json:"mustMove,omitempty"`

	// These are the flags of the latest run. The files that the other flags name are installed, and need not be given again.
	Nodes      []string `json:"nodes,omitempty"`
	Join       bool     `json:"join,omitempty"`
	Properties string   `json:"properties,omitempty"`
	Unit       string   `json:"unit,omitempty"`
	ClusterID  string   `json:"clusterId,omitempty"`
}

func readRecord(at paths) (r record, _ error) {
	r.Checksums = map[string][]string{}
	text, err := readIfExists(at.own(recordFile))
	if text == nil {
		return r, err
	}
	if err := json.Unmarshal(text, &r); err != nil || r.Checksums == nil {
		return r, usererror.Errorf("%s is damaged: restore it, or make further changes by hand", at.own(recordFile))
	}
	return r, nil
}

func (r record) add(f file) {
	if sum := checksum(f.content); !slices.Contains(r.Checksums[f.path], sum) {
		r.Checksums[f.path] = append(r.Checksums[f.path], sum)
	}
}

// write saves the record in a file that only root may read, because one of its checksums is that of a file with a password.
func (r record) write(at paths) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return file{at.own(recordFile), text, -1, -1, 0o600}.write()
}

func checksum(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}
