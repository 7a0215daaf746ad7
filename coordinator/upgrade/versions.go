package upgrade

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
)

// Options configures Versions.
type Options struct {
	Backend storage.Backend
	Log     zerolog.Logger
	// Checkpoint copies the backend into a folder and returns the size of the copy.
	Checkpoint func(dir string) (bytes int64, err error)
	// Folder is the folder for checkpoints, and for the reports that list the data lost in downgrades. A lossy downgrade needs
	// both Checkpoint and Folder.
	Folder string
	// CheckVersion returns an error if a node of the quorum does not know the target. It may be nil.
	CheckVersion func(metadataversion.Target) error
	// CheckRoom returns an error if a write would wait for disk space. It may be nil.
	CheckRoom func() error
}

// Versions keeps the finalized version and changes it.
type Versions struct {
	o         Options
	shards    []*Shard
	finalized atomic.Pointer[Finalized]
	changing  sync.Mutex // held during a change, from its plan until the rewrite starts

	closing   context.Context // done when Close is called
	close     context.CancelFunc
	rewriting sync.WaitGroup // waits for the goroutine that rewrites the records for a new version

	mu      sync.Mutex
	ledger  *ledger // a copy of the stored record with the finalized version
	waiting int     // see RewriteStatus
	problem string
}

// Open reads the finalized version from the backend. If the backend is empty, Open stores the latest version that all nodes know.
// A newer release of kcoord keeps the stored version until an operator upgrades it.
func Open(o Options) (*Versions, error) {
	l, err := readLedger(o.Backend)
	if err != nil {
		return nil, err
	}
	v := &Versions{o: o}
	v.closing, v.close = context.WithCancel(context.Background())
	if l == nil {
		l = l.with(v.firstVersion())
		if err := l.write(v.closing, o.Backend); err != nil {
			return nil, err
		}
	}
	f, err := l.finalized()
	if err != nil {
		return nil, err
	}
	l.Rewrite.locate(o.Folder)
	l.Last.locate(o.Folder)
	v.ledger = l
	v.finalized.Store(&f)
	return v, nil
}

// IsNew reports whether Open has never succeeded on a backend. Such a backend has not served any client.
func IsNew(b storage.Backend) (bool, error) {
	l, err := readLedger(b)
	return l == nil && err == nil, err
}

// firstVersion returns the latest version that all nodes know. If CheckVersion accepts no version, firstVersion returns
// metadataversion.Latest.
func (v *Versions) firstVersion() Finalized {
	for version := metadataversion.Latest; version > 0; version-- {
		if f := (Finalized{Version: version, Levels: metadataversion.Defaults(version), Epoch: 1}); v.checkVersion(f.Target()) == nil {
			return f
		}
	}
	return Finalized{Version: metadataversion.Latest, Levels: metadataversion.Defaults(metadataversion.Latest), Epoch: 1}
}

func (v *Versions) checkVersion(to metadataversion.Target) error {
	if v.o.CheckVersion == nil {
		return nil
	}
	if err := v.o.CheckVersion(to); err != nil {
		return fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	return nil
}

// Start gives v the shards whose version it manages. If an earlier process did not finish rewriting their records for a new
// version, Start resumes that rewrite. It must be called before all other methods except Finalized.
func (v *Versions) Start(shards []*Shard) {
	v.shards = shards
	if v.RewriteStatus().Running {
		v.startRewrite()
	}
}

// Close stops the rewrite. The next process continues it. The shards must be open until Close returns.
func (v *Versions) Close() {
	v.close()
	v.rewriting.Wait()
}

// term is implemented by a replicated backend, which works only while its node leads the quorum. Err returns an error once the
// backend has stopped working.
type term interface{ Err() error }

func (v *Versions) isClosing() bool {
	t, replicated := v.o.Backend.(term)
	return v.closing.Err() != nil || replicated && t.Err() != nil
}

// Finalized returns the version in which records are written now.
func (v *Versions) Finalized() Finalized { return *v.finalized.Load() }

// finalize stores the target version of a change, and switches the shards to that version. The argument r describes how to
// rewrite the existing records, or is nil if they need no rewrite. finalize stores r together with the version, and starts the
// rewrite last.
func (v *Versions) finalize(c Change, r *Rewrite) error {
	v.mu.Lock()
	before := v.Finalized()
	f := Finalized{Version: c.To.Version, Levels: c.To.Levels, Epoch: before.Epoch + 1}
	l := v.ledger.with(f)
	l.Rewrite, l.Pending = r, nil
	err := v.store(l)
	v.mu.Unlock()
	if err != nil {
		return err
	}
	v.logChange(c, before, f, r)
	v.setVersion(f)
	if r != nil {
		v.startRewrite()
	}
	return nil
}

// setVersion sets the version in which all shards write records from now on.
func (v *Versions) setVersion(f Finalized) {
	for _, s := range v.shards {
		s.SetVersion(f)
	}
}
