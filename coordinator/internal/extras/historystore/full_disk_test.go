package historystore_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/diskspace/diskspacetest"
	"github.com/kcoord/kcoord/internal/model/history"
)

const largeGroups = 300

// withLargeGroups commits 1.2 MB of random metadata.
func withLargeGroups(t *testing.T, test func(*world, *diskspacetest.Disk)) {
	w := &world{folder: t.TempDir(), options: options(coordinator.HistoryConfig{})}
	synctest.Test(t, func(t *testing.T) {
		disk := diskspacetest.New(context.Background(), 16<<20)
		w.T, w.options.Space = t, disk.Disk
		w.open()
		defer w.close()
		for i := range largeGroups {
			c, noise := commitOf(fmt.Sprint(i), 7), make([]byte, 2000)
			rand.Read(noise)
			c.Topics[0].Partitions[0].Metadata = new(fmt.Sprintf("%x", noise))
			w.do(c)
		}
		test(w, disk)
	})
}

func (w *world) deleteLargeGroups() {
	for i := range largeGroups {
		w.do(group.Delete{Group: fmt.Sprint(i)})
	}
}

func TestHistoryShrinksBeforeCommitsStop(t *testing.T) {
	withLargeGroups(t, func(w *world, disk *diskspacetest.Disk) {
		w.deleteLargeGroups()
		age()
		before := w.HistoryStats().Bytes
		disk.Fill(diskspace.Short)
		time.Sleep(20 * time.Second)
		if after := w.HistoryStats().Bytes; after > before/2 || after == 0 {
			w.Errorf("the history had %d bytes, and has %d", before, after)
		}
		w.commit("g", 1)
	})
}

func TestDeletionOnAFullDiskMakesRoom(t *testing.T) {
	withLargeGroups(t, func(w *world, disk *diskspacetest.Disk) {
		disk.Fill(diskspace.Full)
		time.Sleep(20 * time.Second)
		before := folderSize(w.folder, ".sst")
		w.deleteLargeGroups()
		time.Sleep(20 * time.Second)
		if after := folderSize(w.folder, ".sst"); after > before/4 {
			w.Errorf("the tables had %d bytes, and have %d", before, after)
		}
		if events := w.read("0", only(history.GroupDeleted)); len(events) != 1 || events[0].Changes[0].Before.Offset != 7 {
			w.Errorf("the deletion cannot be undone: %+v", events)
		}
	})
}

func TestLastingShortageRewritesLittle(t *testing.T) {
	withLargeGroups(t, func(w *world, disk *diskspacetest.Disk) {
		disk.Fill(diskspace.Short)
		age()
		before := disk.Written()
		for i := range int64(50) {
			w.commit("g", i)
			time.Sleep(time.Second)
		}
		if written, size := disk.Written()-before, folderSize(w.folder, ".sst"); written > 5*size {
			w.Errorf("%d bytes were written, and the tables have %d", written, size)
		}
	})
}
