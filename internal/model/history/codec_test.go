package history

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

var (
	codecTime  = time.UnixMilli(1_700_000_000_000).UTC()
	codecEvent = Event{
		At: codecTime, Kind: Reset, By: Actor{"User:a", "u", "c", "/h", "m", 3, "x", Command{}}, Detail: "undo", Count: 2,
		Changes: []Change{
			{"t", 0, Position{9, codecTime, 4, "note", [16]byte{1}}, Position{Offset: None, LeaderEpoch: -1}, Context{}},
			{"t", math.MaxInt32, Position{math.MaxInt64, codecTime, 4, "", [16]byte{1}}, Position{Offset: math.MinInt64}, Context{}},
			{Topic: "u", Partition: -2},
		},
		Rebalance: &Rebalance{"cause", "why", time.Second, 5, 2, 1, true, []string{"a", "b"}, []string{"c"}, nil},
	}
)

// storedEvent is codecEvent as it was first stored. All later releases must read it.
const storedEvent = "\x01\b\x80\xa0\xab\xfe\xf9b\x10\x04\x1a\x06User:a\"\x01u*\x01c2\x02/h:\x01m@\x06J\x01xR\x04undoX\x04bt?\x12\x80" +
	"\xa0\xab\xfe\xf9b\b\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\bnote\x05\x01\x01\x02t\x00\x01" +
	"\xec\xff\xff\xff\xff\xff\xff\xff\xff\x01\x05\xfd\xff\xff\xff\xff\xff\xff\xff\xff\x01\x02\xfe\xff\xff\xff\x0f/\xfd" +
	"\xff\xff\xff\xff\xff\xff\xff\xff\x01\xff\x9f\xab\xfe\xf9b\a\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" +
	"\x00\x00\x00\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x02u\xfe\xff\xff\xff\x0fj \n\x05cause\x12\x03why\x18\xd0" +
	"\x0f \n(\x040\x028\x02B\x01aB\x01bJ\x01c"

func TestEventRoundTrip(t *testing.T) {
	const unknownField = "\xf8\x01\x07"
	for _, value := range []string{string(AppendEvent(nil, codecEvent)), storedEvent, storedEvent + unknownField} {
		if got, ok := DecodeEvent([]byte(value)); !ok || !reflect.DeepEqual(got, codecEvent) {
			t.Errorf("%q is read as %+v, %t", value, got, ok)
		}
		if got := DecodeKind([]byte(value)); got != codecEvent.Kind {
			t.Errorf("%q has the kind %v", value, got)
		}
	}
	for _, value := range []string{"", "\x01", "\x02" + storedEvent[1:], storedEvent[:len(storedEvent)-1]} {
		if got, ok := DecodeEvent([]byte(value)); ok {
			t.Errorf("%q is read as %+v", value, got)
		}
	}
}

func TestContextsRoundTrip(t *testing.T) {
	const stored = "\x01\x10\x18b\b \x00\x02t\x00\x00\x00\x02r\x04\x0b\x09\x00\x00x\x02\x80\x01\x80\xa0\xab\xfe\xf9b"
	e := Event{Kind: Committed, IsCommit: true, Since: codecTime, Changes: []Change{
		{Topic: "t", Context: Context{Committer: NewClient, Usual: StepOf(10), IsDated: true}}, {Topic: "t", Partition: 1},
	}}
	if got, ok := DecodeEvent([]byte(stored)); !ok || !reflect.DeepEqual(got, e) || string(AppendEvent(nil, e)) != stored {
		t.Errorf("read as %+v, %t, and written as %q", got, ok, AppendEvent(nil, e))
	}
}

func TestEventOfTheBrokerRoundTrips(t *testing.T) {
	const stored = "\x01\x10\x04x\x02\x88\x01\x02\x92\x01\f*\x01c2\x02/h:\x01m@\x06"
	e := Event{Kind: Reset, IsCommit: true, Source: BrokerLog, Presumed: Actor{ClientID: "c", Host: "/h", MemberID: "m", Generation: 3}}
	if got, ok := DecodeEvent([]byte(stored)); !ok || !reflect.DeepEqual(got, e) || string(AppendEvent(nil, e)) != stored {
		t.Errorf("read as %+v, %t, and written as %q", got, ok, AppendEvent(nil, e))
	}
}

func TestCommandRoundTrips(t *testing.T) {
	const stored = "\x01\x10\x04\xb0\x01\x0e\xb8\x01\x06"
	e := Event{Kind: Reset, By: Actor{Command: Command{ID: 7, Groups: 3}}}
	if got, ok := DecodeEvent([]byte(stored)); !ok || !reflect.DeepEqual(got, e) || string(AppendEvent(nil, e)) != stored {
		t.Errorf("read as %+v, %t, and written as %q", got, ok, AppendEvent(nil, e))
	}
}

func TestDismissalRoundTrips(t *testing.T) {
	const stored = "\x01\x10\x22\xc0\x01\x0e\xc0\x01\x01"
	e := Event{Kind: Dismissal, Dismisses: []EventID{7, -1}}
	if got, ok := DecodeEvent([]byte(stored)); !ok || !reflect.DeepEqual(got, e) || string(AppendEvent(nil, e)) != stored {
		t.Errorf("read as %+v, %t, and written as %q", got, ok, AppendEvent(nil, e))
	}
	if id := (&Event{At: time.UnixMilli(5), Place: Place{Sequence: 3}}).ID(); id != 0xc0000000005 {
		t.Errorf("stored dismissals do not match the id %x", id)
	}
}

func TestStepsRoundDown(t *testing.T) {
	for _, n := range []int64{1, 7, 8, 9, 15, 16, 1000, 1 << 40, math.MaxInt64} {
		if got := StepOf(n).Records(); got > n || got < n-n/5 {
			t.Errorf("%d becomes %d", n, got)
		}
	}
}

func TestLargeEventKeepsItsOffsets(t *testing.T) {
	e := Event{Kind: GroupDeleted, By: Actor{ClientID: strings.Repeat("€", 10_000)}}
	metadata := strings.Repeat("x", 4096)
	for p := range int32(10_000) {
		e.Changes = append(e.Changes, Change{Topic: "t", Partition: p, Before: Position{Offset: int64(p), Metadata: metadata}})
	}
	value := AppendEvent(nil, e)
	got, _ := DecodeEvent(value)
	isSame := slices.EqualFunc(got.Changes, e.Changes, func(a, b Change) bool { return a.Before.Offset == b.Before.Offset })
	if !isSame || len(value) > maxMetadata+100_000 || got.By.ClientID != strings.Repeat("€", maxText/3) {
		t.Errorf("%d changes in %d bytes, by %q", len(got.Changes), len(value), got.By.ClientID)
	}
}

func TestKeysHaveThePrefixOfTheirName(t *testing.T) {
	name := entity.Name{Kind: entity.Txn, ID: "a"}
	key := Key{Events, name, codecTime, 7}.Bytes()
	if !bytes.HasPrefix(key, Events.PrefixOf(name)) {
		t.Errorf("key %q", key)
	}
	if other := (Key{Events, entity.Name{Kind: entity.Txn, ID: "ab"}, codecTime, 7}).Bytes(); bytes.HasPrefix(other, Events.PrefixOf(name)) {
		t.Errorf("%q has the prefix of another name", other)
	}
}

func FuzzDecodeEvent(f *testing.F) {
	f.Add([]byte(storedEvent))
	f.Fuzz(func(t *testing.T, value []byte) {
		e, ok := DecodeEvent(value)
		if !ok {
			return
		}
		for range 2 { // the first round may cut texts
			value = AppendEvent(nil, e)
			if e, ok = DecodeEvent(value); !ok {
				t.Fatalf("%q is unreadable", value)
			}
		}
		if again := AppendEvent(nil, e); !bytes.Equal(again, value) {
			t.Errorf("%q is written again as %q", value, again)
		}
	})
}

func FuzzParseKey(f *testing.F) {
	f.Add(Key{Deletions, entity.Name{ID: "g"}, codecTime, 7}.Bytes())
	f.Fuzz(func(t *testing.T, key []byte) {
		if k, ok := ParseKey(key); ok && !bytes.Equal(k.Bytes(), key) {
			t.Errorf("%q is read as %+v", key, k)
		}
	})
}

// A restore to a time among the repetitions must not get ahead of any of them.
func TestRepeatedRewindKeepsLowestOffset(t *testing.T) {
	var j Journal
	var rec Record
	for i := range int64(separateRepeats + 2) {
		rec, _ = j.Repeat(entity.Name{ID: "g"}, Event{At: time.UnixMilli(1 + i), Kind: Rewind, Changes: []Change{
			{Topic: "t", Before: Position{Offset: 100 + i}, After: Position{Offset: 1 + i}},
		}})
	}
	if e, _ := DecodeEvent(rec.Value); e.Count != 3 || e.Changes[0].Before.Offset != 107 || e.Changes[0].After.Offset != 8 {
		t.Errorf("got %+v", e)
	}
}
