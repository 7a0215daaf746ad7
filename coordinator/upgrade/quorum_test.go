package upgrade_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/storage/raftlog"
)

// replicas are two nodes that apply the same entries.
type replicas struct {
	t       *testing.T
	fs      vfs.FS
	folders [2]string
	stores  [2]*raftlog.Store
	at      raftlog.Position
}

func newReplicas(t *testing.T) *replicas {
	r := &replicas{t: t, fs: vfs.NewMem()}
	for i := range r.stores {
		r.folders[i] = t.TempDir()
		s, err := raftlog.Open(filepath.Join(r.folders[i], "log"), coordinator.Index, raftlog.Options{
			Checkpoints: r.folders[i], Log: pebblelog.Options{FS: r.fs, CacheBytes: 1 << 20, MemTableBytes: 256 << 10},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
		r.stores[i] = s
	}
	return r
}

// lead runs a function during a term. Once the version is below the latest one, the term ends after the given number of
// entries. A negative number means no limit.
func (r *replicas) lead(node, entries int, run func(*raftlog.Term)) {
	r.at.Term++
	proposals, ended := make(chan []byte, 2), make(chan struct{})
	term, err := r.stores[node].Lead(r.at.Term, func(data []byte) { proposals <- data }, func() bool { return true })
	if err != nil {
		r.t.Fatal(err)
	}
	go func() {
		defer close(ended)
		defer term.Depose()
		for entries != 0 {
			select {
			case data := <-proposals:
				r.at.Index++
				err := errors.Join(r.stores[0].Apply(r.at, data, nil), r.stores[1].Apply(r.at, data, nil))
				f, found, readErr := upgrade.ReadFinalized(r.stores[1-node].Latest)
				if err != nil || readErr != nil {
					r.t.Error(err, readErr)
				}
				if found && f.Version != metadataversion.Latest {
					entries--
				}
			case <-term.Done():
				return
			}
		}
	}()
	defer func() { term.Depose(); <-ended }()
	run(term)
}

// TestDowngradeSurvivesElections changes the leader every few entries during a forced downgrade.
func TestDowngradeSurvivesElections(t *testing.T) {
	r := newReplicas(t)
	to, err := metadataversion.ParseTarget("3.3.2")
	if err != nil {
		t.Fatal(err)
	}
	var before map[string]storedRecord
	r.lead(0, 1, func(term *raftlog.Term) {
		appendInTurn(t, term, fixtures(t, 29))
		before = latestRecords(t, term)
		n := openNode(t, term, term.Checkpoint, inFolder(r.folders[0]))
		defer n.Close()
		if _, err := n.Versions.Change(t.Context(), upgrade.Change{To: to, Force: true}); err != nil {
			t.Fatal(err)
		}
	})
	for i, running := 1, true; running; i++ {
		r.lead(i%2, i, func(term *raftlog.Term) {
			n, err := coordinator.Open(nodeOptions(t, term, term.Checkpoint, inFolder(r.folders[i%2])))
			if errors.Is(err, storage.ErrDeposed) {
				return // Open writes too, so a short term can end before it returns
			}
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			n.Versions.AwaitRewrite()
			s := n.Versions.RewriteStatus()
			if _, err := r.fs.Stat(s.Checkpoint); err != nil || !strings.HasPrefix(s.Checkpoint, r.folders[i%2]) {
				t.Fatalf("node %d names the checkpoint %s: %v", i%2, s.Checkpoint, err)
			}
			running = s.Running
		})
	}
	for node := range r.stores {
		r.lead(node, -1, func(term *raftlog.Term) { checkRewritten(t, term, to, before) })
	}
}

func TestVersionOfOldestNode(t *testing.T) {
	b := openPebble(t, vfs.NewMem())
	defer b.Close()
	known := metadataversion.Latest - 1
	n := openNode(t, b, nil, func(o *coordinator.Options) {
		o.CheckVersion = func(to metadataversion.Target) error {
			if to.Version > known {
				return errors.New("node 2 is too old")
			}
			return nil
		}
	})
	defer n.Close()
	raise := upgrade.Change{To: metadataversion.TargetOf(metadataversion.Latest)}
	if _, err := n.Versions.Change(t.Context(), raise); !errors.Is(err, upgrade.ErrUnsupported) || n.Versions.Finalized().Version != known {
		t.Errorf("with an old node: %v, finalized %s", err, n.Versions.Finalized().Version)
	}
	known++
	if _, err := n.Versions.Change(t.Context(), raise); err != nil || n.Versions.Finalized().Version != known {
		t.Errorf("after its restart: %v, finalized %s", err, n.Versions.Finalized().Version)
	}
}
