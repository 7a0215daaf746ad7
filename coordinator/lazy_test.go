package coordinator

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/storage/memlog"
)

// The node crashes while the group's marker, or only the completion, is not durable.
func TestCrashLosesLazyRecords(t *testing.T) {
	for _, version := range []int16{1, 2} {
		for durable := range 3 {
			t.Run(fmt.Sprintf("version %d, %d durable", version, durable), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b, c := memlog.New(Index), &fakeCluster{}
					p := newLoopProducer(t, openTxns(t, b, c), version)
					b.DelayLazy()
					p.commit()
					if n := b.Pending(); n != 2 {
						t.Fatalf("%d steps are not durable, want the marker and the completion", n)
					}
					b.Hold()
					p.n.txns.Of("loop").Do(initOf("loop"), func(txn.Response, error) {}) // starts the sync, and is lost
					b.Release(durable)
					synctest.Wait()
					b = b.Crash()
					defer b.Close()
					p.n.Close()

					p.n = openTxns(t, b, c)
					defer p.n.Close()
					if got := stableOffset(t, p.n, "g"); got != p.offset {
						t.Errorf("the offset is %d, want %d", got, p.offset)
					}
					p.commit()
				})
			})
		}
	}
}

// No timer ends the wait of the lazy records here, so each reader must start their sync itself.
func TestReadersMakeLazyRecordsDurable(t *testing.T) {
	readers := map[string]func(*testing.T, *Node) (hasSeenCommit bool){
		"a fetch of stable offsets": func(t *testing.T, n *Node) bool { return stableOffset(t, n, "g") == 1 },
		"the mirror's copy": func(t *testing.T, n *Node) bool {
			g, err := mirrorStore{n}.Read("g")
			noError(t, err)
			return len(g.Offsets) == 1
		},
		"the mirror's list of commits": func(t *testing.T, n *Node) bool {
			unfinished, err := mirrorStore{n}.Committing()
			noError(t, err)
			return len(unfinished) == 0
		},
	}
	for name, read := range readers {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := memlog.New(Index)
				defer b.Close()
				n := openTxns(t, b, &fakeCluster{})
				defer n.Close()
				b.DelayLazy()
				newLoopProducer(t, n, 2).commit()
				if !read(t, n) {
					t.Error("the reader has not seen the commit")
				}
				if b.Pending() > 1 {
					t.Error("the reader has seen a marker that is not durable")
				}
			})
		})
	}
}
