package historystore

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

func TestStoredEvents(t *testing.T) {
	const stored = "\x01\x04\xd8\x04\x02" + "\xd8\x04\x0e\x04ab" + "\x02\x01\x02c"
	want := []event{{at: 300, sequence: 7, value: []byte("ab")}, {at: 301, sequence: 6, value: []byte("c")}}
	var written chunk
	written.addEvent(new(event), &want[0])
	written.addEvent(&want[0], &want[1])
	read, _ := parseChunk([]byte(stored))
	if got := read.appendEvents(nil); !reflect.DeepEqual(got, want) || string(written.bytes()) != stored {
		t.Errorf("read as %+v, and written as %+q", got, written.bytes())
	}
}

func TestStoredSamples(t *testing.T) {
	stored := "\x01\x04\xd8\x04\x02" + "\xd8\x04\x2a\x02t\x20" + strings.Repeat("\x00", 16) + "\x02\x06\x02\x02\x08\x12" + "\x02\x00\x00\x01"
	at := func(millis, offset int64) sample {
		return newSample(time.UnixMilli(millis), []history.Change{{Topic: "t", Partition: 3, After: history.Position{Offset: offset, LeaderEpoch: 4}}})
	}
	want := []sample{at(300, 9), at(301, 8)}
	var written chunk
	written.addSample(new(sample), &want[0])
	written.addSample(&want[0], &want[1])
	read, _ := parseChunk([]byte(stored))
	if got := read.appendSamples(nil); !reflect.DeepEqual(got, want) || string(written.bytes()) != stored {
		t.Errorf("read as %+v, and written as %+q", got, written.bytes())
	}
}
