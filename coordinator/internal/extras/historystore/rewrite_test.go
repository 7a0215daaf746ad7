package historystore

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

var testName = entity.Name{ID: "g"}

func drawChanges(t *rapid.T) (changes []history.Change) {
	for _, topic := range []string{"a", "b"}[:rapid.IntRange(1, 2).Draw(t, "topics")] {
		for p := range rapid.Int32Range(2, 3).Draw(t, "partitions") {
			changes = append(changes, history.Change{Topic: topic, Partition: p * p, Before: history.Position{Offset: history.None, LeaderEpoch: -1}, After: history.Position{
				Offset: rapid.Int64().Draw(t, "offset"), LeaderEpoch: rapid.Int32Range(-1, 0).Draw(t, "epoch"), TopicID: [16]byte{rapid.ByteMax(1).Draw(t, "id")},
			}})
		}
	}
	return changes
}

// drawHistory returns the records that a machine and the rounds write, their events, and the time after the last one.
func drawHistory(t *rapid.T) (records []record, events []history.Event, now time.Time) {
	var journal history.Journal
	recent := record{Key: recentKey(testName)}
	now = time.UnixMilli(1_800_000_000_000).UTC()
	for range rapid.IntRange(1, 80).Draw(t, "entries") {
		now = now.Add(rapid.SampledFrom([]time.Duration{time.Millisecond, time.Minute, 7 * time.Minute, 9 * time.Hour}).Draw(t, "wait"))
		e := history.Event{At: now, Kind: rapid.SampledFrom([]history.Kind{
			history.Progress, history.Progress, history.Reset, history.Rebalanced, history.GroupDeleted,
		}).Draw(t, "kind")}
		if e.Kind != history.Rebalanced {
			e.Changes = drawChanges(t)
		}
		events = append(events, e)
		if e.Kind != history.Progress {
			r, w := journal.Add(testName, e)
			events[len(events)-1].Place = history.Place{At: now, Sequence: w.Sequence}
			records = append(records, record{w.Key, r.Value})
			continue
		}
		written := extend(recent, new(newSample(now, e.Changes)))
		records, recent = append(records, written[:len(written)-1]...), written[len(written)-1]
	}
	if recent.value != nil {
		records = append(records, recent)
	}
	return records, events, now
}

func readRecords(records []record, q history.Query) []history.Event {
	r := reading{Query: q}
	for _, stream := range r.streams() {
		for _, rec := range records {
			if rec.Stream == stream {
				r.add(rec)
			}
		}
	}
	return r.result()
}

func ofKinds(events []history.Event, kinds ...history.Kind) []history.Event {
	return slices.DeleteFunc(slices.Clone(events), func(e history.Event) bool { return !slices.Contains(kinds, e.Kind) })
}

func equalEvents(a, b []history.Event) bool {
	return slices.EqualFunc(a, b, func(a, b history.Event) bool { return reflect.DeepEqual(a, b) })
}

func TestQueries(t *testing.T) {
	slow.LimitChecks(t)
	rapid.Check(t, func(t *rapid.T) {
		records, events, _ := drawHistory(t)
		if rapid.Bool().Draw(t, "packed") {
			c := decode(testName, records)
			records = slices.Concat(c.packSamples(), c.packEvents(c.minor, minorEvents, 0), c.packEvents(c.major, majorEvents, 0))
		}
		if got := readRecords(records, history.Query{}); !equalEvents(got, events) {
			t.Fatalf("got %+v\nwant %+v", got, events)
		}
		from := rapid.IntRange(0, len(events)-1).Draw(t, "from")
		to := rapid.IntRange(from, len(events)-1).Draw(t, "to")
		q := history.Query{Since: events[from].At, Until: events[to].At, Last: rapid.IntRange(0, 5).Draw(t, "last"),
			Kinds: rapid.SliceOfN(rapid.SampledFrom([]history.Kind{history.Progress, history.Reset, history.Rebalanced}), 1, 3).Draw(t, "kinds")}
		want := ofKinds(events[from:to+1], q.Kinds...)
		if q.Last > 0 {
			want = want[max(len(want)-q.Last, 0):]
		}
		if got := readRecords(records, q); !equalEvents(got, want) {
			t.Fatalf("got %+v\nwant %+v", got, want)
		}
	})
}

func TestThinningKeepsExactEvents(t *testing.T) {
	slow.LimitChecks(t)
	rapid.Check(t, func(t *rapid.T) {
		old, events, now := drawHistory(t)
		l := limits{now: now.Add(time.Duration(rapid.IntRange(0, 100).Draw(t, "hours")) * time.Hour).UnixMilli(), share: maxShare}
		records, dropped := rewrite(testName, old, l)
		got := readRecords(records, history.Query{})
		exact := []history.Kind{history.Reset, history.Rebalanced, history.GroupDeleted}
		if dropped > 0 || !equalEvents(ofKinds(got, exact...), ofKinds(events, exact...)) {
			t.Fatalf("got %+v\nof %+v", got, events)
		}
		// Each sample has a kept one that is less than an hour later.
		kept := ofKinds(got, history.Progress)
		for _, e := range ofKinds(events, history.Progress) {
			if len(kept) == 0 || kept[0].At.Sub(e.At) >= time.Hour {
				t.Fatalf("nothing replaces the sample of %s", e.At)
			}
			if reflect.DeepEqual(e, kept[0]) {
				kept = kept[1:]
			}
		}
		if len(kept) > 0 {
			t.Fatalf("%+v is no sample of the history", kept[0])
		}
		again, _ := rewrite(testName, records, l)
		var u usage
		for i := range records {
			u.add(&records[i], l)
		}
		if writes := appendChanges(nil, records, again); len(writes) > 0 || u.needsRewrite(l) {
			t.Fatalf("a second rewrite writes %d records; %+v", len(writes), u)
		}
	})
}

func TestTrimmingLeavesNoGap(t *testing.T) {
	slow.LimitChecks(t)
	rapid.Check(t, func(t *rapid.T) {
		old, events, now := drawHistory(t)
		l := limits{now: now.UnixMilli(), share: rapid.Int64Range(0, sizeOf(old)).Draw(t, "share")}
		records, dropped := rewrite(testName, old, l)
		got := readRecords(records, history.Query{})
		all, kept := ofKinds(events, history.Reset, history.GroupDeleted), ofKinds(got, history.Reset, history.GroupDeleted)
		lost := len(all) - len(kept)
		switch rebalances := len(ofKinds(got, history.Rebalanced)); {
		case sizeOf(records) > l.share:
			t.Fatalf("%d bytes remain", sizeOf(records))
		case !equalEvents(kept, all[lost:]):
			t.Fatalf("got %+v\nof %+v", kept, all)
		case dropped != lost+len(ofKinds(events, history.Rebalanced))-rebalances:
			t.Fatalf("%d events count as dropped", dropped)
		case lost > 0 && (rebalances > 0 || len(ofKinds(got, history.Progress)) > 1):
			t.Fatalf("a reset was dropped before %+v", got)
		case lost > 0 && len(got) > 0 && !got[0].At.After(all[lost-1].At):
			t.Fatalf("%+v is older than a dropped reset", got[0])
		}
	})
}

func TestDroppedResetTakesOlderSamples(t *testing.T) {
	changes := []history.Change{{Topic: "t"}}
	old := extend(record{Key: recentKey(testName)}, new(newSample(time.UnixMilli(1), changes)))
	var journal history.Journal
	for i := range int64(5) {
		r, w := journal.Add(testName, history.Event{At: time.UnixMilli(2 + i), Kind: history.Reset, Changes: changes})
		old = append(old, record{w.Key, r.Value})
	}
	records, dropped := rewrite(testName, old, limits{now: 9, share: sizeOf(old) - 1})
	if samples := ofKinds(readRecords(records, history.Query{}), history.Progress); dropped != 1 || len(samples) > 0 {
		t.Errorf("%d resets were dropped, and %+v remain", dropped, samples)
	}
}

func TestClockGoesBack(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	changes := []history.Change{{Topic: "t"}}
	var sealed []record
	recent := record{Key: recentKey(testName)}
	for i := range maxRecentSamples + 1 {
		written := extend(recent, new(newSample(now.Add(time.Hour+time.Duration(i)*time.Minute), changes)))
		sealed, recent = append(sealed, written[:len(written)-1]...), written[len(written)-1]
	}
	records, _ := rewrite(testName, append(sealed, extend(recent, new(newSample(now, changes)))...), limits{now: now.UnixMilli(), share: maxShare})
	if got := readRecords(records, history.Query{}); len(got) != maxRecentSamples+2 || !got[0].At.Equal(now) {
		t.Errorf("got %+v", got)
	}
}

func TestUnknownChunksStayUntilTheyExpire(t *testing.T) {
	old := []record{{history.Key{Stream: olderSamples, Name: testName, At: time.UnixMilli(5)}, []byte{99, 1, 2}}}
	if kept, _ := rewrite(testName, old, limits{now: 9, expiry: 5, share: maxShare}); !reflect.DeepEqual(kept, old) {
		t.Errorf("got %+v", kept)
	}
	if kept, _ := rewrite(testName, old, limits{now: 9, expiry: 6, share: maxShare}); len(kept) > 0 {
		t.Errorf("got %+v", kept)
	}
}

func TestSharesFitTheLimit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sizes := rapid.SliceOfN(rapid.Int64Range(1, maxShare), 1, 50).Draw(t, "sizes")
		limit, names := rapid.Int64Range(1, 1<<28).Draw(t, "limit"), new(census)
		for i, size := range sizes {
			names.add(i%5, size)
		}
		shares, sum := names.divide(limit), int64(0)
		for i, size := range sizes {
			sum += min(size, shares.of(i%5))
			if shares.of(i%5) < min(limit/2/int64(len(sizes)), maxShare) {
				t.Fatalf("%+v gives a name less than half of an equal share", shares)
			}
		}
		if sum > limit {
			t.Fatalf("%+v leaves %d bytes", shares, sum)
		}
	})
}

func FuzzChunk(f *testing.F) {
	for _, count := range []int64{1, 40} {
		c := contents{name: testName}
		for i := range count {
			c.samples = append(c.samples, newSample(time.UnixMilli(i), []history.Change{{Topic: "t", After: history.Position{Offset: i}}}))
			c.major = append(c.major, event{at: i, value: history.AppendEvent(nil, history.Event{Kind: history.Reset})})
		}
		for _, r := range append(c.packSamples(), c.packEvents(c.major, majorEvents, time.Hour.Milliseconds())...) {
			f.Add(r.value)
		}
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		original := bytes.Clone(value)
		for _, stream := range allStreams {
			r := record{history.Key{Stream: stream, Name: testName, At: time.UnixMilli(0)}, value}
			readRecords([]record{r}, history.Query{})
			new(usage).add(&r, limits{now: 1000})
			extend(r, new(newSample(time.UnixMilli(1000), []history.Change{{Topic: "t"}})))
			if records, _ := rewrite(testName, []record{r}, limits{now: 1000, share: 500}); sizeOf(records) > 500 {
				t.Fatalf("%d bytes remain", sizeOf(records))
			}
		}
		if !bytes.Equal(value, original) {
			t.Fatal("the value has changed")
		}
	})
}

func TestDeletionWithMuchMetadataFitsItsShare(t *testing.T) {
	changes := make([]history.Change, 10_000)
	for i := range changes {
		changes[i] = history.Change{Topic: "t", Partition: int32(i), Before: history.Position{Offset: int64(i), Metadata: strings.Repeat("m", 1000)}}
	}
	r, w := new(history.Journal).Add(testName, history.Event{At: time.UnixMilli(1), Kind: history.GroupDeleted, Changes: changes})
	if _, dropped := rewrite(testName, []record{{w.Key, r.Value}}, limits{now: 9, share: maxShare}); dropped > 0 {
		t.Errorf("a deletion of %d bytes was dropped", len(r.Value))
	}
}

func TestLatestEventsOfABurstDecodeFewRecords(t *testing.T) {
	var journal history.Journal
	r := reading{Query: history.Query{Last: 5}}
	for i := range int64(1000) {
		rec, w := journal.Add(entity.Name{Kind: entity.Txn}, history.Event{At: time.UnixMilli(1 + i), Kind: history.ProducerEvent, Txn: &history.Txn{Rule: 1}})
		r.add(record{w.Key, rec.Value})
	}
	allocations := testing.AllocsPerRun(1, func() {
		if r := r; len(r.result()) != 5 {
			t.Error("the result has the wrong length")
		}
	})
	if allocations > 100 {
		t.Errorf("%v allocations", allocations)
	}
}

func TestCommitsDoNotHideAResetFromARead(t *testing.T) {
	var journal history.Journal
	var records []record
	for i := range int64(30) {
		e := history.Event{At: time.UnixMilli(1 + i), Kind: history.Committed, Changes: make([]history.Change, 10_000)}
		if i == 0 {
			e.Kind = history.Reset
		}
		r, w := journal.Add(testName, e)
		records = append(records, record{w.Key, r.Value})
	}
	if events := readRecords(records, history.Query{}); len(events) > 20 || events[0].Kind != history.Reset {
		t.Errorf("the read has %d events, and begins with the kind %d", len(events), events[0].Kind)
	}
}
