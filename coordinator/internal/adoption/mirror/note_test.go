package mirror

import (
	"reflect"
	"testing"

	"github.com/kcoord/kcoord/internal/cluster"
)

func TestStoredNote(t *testing.T) {
	const stored = "\x02\x04\x06\x02\x08\x02\x02t\x00\x01" + "\x04\x02t\x00\x01\x00\x02\xd8\x04" + "\x00\x02\x02t\x00\x01\x0a\x02\x02\x02t\x02\xd8\x04\x0c"
	want := note{taken: 1, refreshed: 2, deleted: 3, unanswered: 5, written: 6, isBypassed: true}
	want.copies = []cluster.Offset{{Topic: "t", Offset: -1}, {Topic: "t", Partition: 1, Offset: 300}}
	want.left, want.atTake, want.atBypass = want.copies[:0], want.copies[:1], want.copies[1:]
	want.sent = []write{{4, want.atTake}}
	if got := decodeNote([]byte(stored)); !reflect.DeepEqual(got, want) || string(want.encode()) != stored {
		t.Errorf("read as %+v, and written as %+q", got, want.encode())
	}
}
