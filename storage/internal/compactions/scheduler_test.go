package compactions

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// waitingDB first says that no compaction is waiting. After that, it says that one is waiting.
type waitingDB struct {
	c         *Scheduler
	asked     int
	scheduled int
}

func (*waitingDB) GetAllowedWithoutPermission() int { return 1 }

// GetWaitingCompaction asks for a compaction just before it answers that none is waiting. This is the race that the
// test is about.
func (d *waitingDB) GetWaitingCompaction() (bool, pebble.WaitingCompaction) {
	if d.asked++; d.asked > 1 {
		return true, pebble.WaitingCompaction{}
	}
	if may, _ := d.c.TrySchedule(); may {
		panic("two at once")
	}
	return false, pebble.WaitingCompaction{}
}

func (d *waitingDB) Schedule(pebble.CompactionGrantHandle) bool { d.scheduled++; return true }

// TestRefusedCompactionRunsLater: if a compaction is refused while the method grant runs, pebble does not ask for it
// again. So grant must check once more whether one is waiting.
func TestRefusedCompactionRunsLater(t *testing.T) {
	var c Scheduler
	d := &waitingDB{c: &c}
	c.Register(1, d)
	c.Start()
	if d.asked != 2 || d.scheduled != 1 {
		t.Fatalf("asked %d times, scheduled %d", d.asked, d.scheduled)
	}
	c.Unregister()
	c.Done()
	if d.scheduled != 1 {
		t.Fatal("scheduled on a database that is closed")
	}
}

func TestPostponedCompactionRunsAfterThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Scheduler
		d := &waitingDB{c: &c}
		c.Register(1, d)
		c.Start()
		c.Postpone()
		c.Done()
		if may, _ := c.TrySchedule(); may {
			t.Fatal("a compaction may run during the pause")
		}
		time.Sleep(Pause)
		synctest.Wait()
		if d.scheduled != 2 {
			t.Fatalf("%d compactions, want 2", d.scheduled)
		}
	})
}
