package upstream

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestMissedBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(3)
		up := f.open(t, &deletions{})
		ids, markers := up.ProducerIDs(false), up.Markers()
		defer ids.Close()
		defer markers.Close()
		defer up.KeepOpen(markers, ids)()
		expect := func(want ...int32) {
			t.Helper()
			time.Sleep(15 * time.Second)
			if got := markers.Missed(); !slices.Equal(got, want) {
				t.Errorf("missed %v, want %v", got, want)
			}
		}
		expect()
		f.down(2, true)
		f[3].with(func() { f[3].hangs = true })
		expect(2, 3)
		f.down(2, false)
		expect(3)
		f.each(func(b *broker) { b.nodes = []int32{1, 2} })
		expect()
	})
}
