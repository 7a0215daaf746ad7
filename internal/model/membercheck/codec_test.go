package membercheck

import (
	"testing"
	"time"
)

// storedForm encodes all partitions anew.
func storedForm(r *Record) string {
	fresh := *r
	fresh.Topics = map[string]Topic{}
	for name, t := range r.Topics {
		fresh.Topics[name] = Topic{ID: t.ID, Partitions: t.Partitions}
	}
	return string(fresh.Encode())
}

// A leader of 0.7.0 must understand each record, and has written this one.
func TestStoredFormIsThatOf070(t *testing.T) {
	const want = `{"topics":{"a\u003c\"":{"id":[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,1],"partitions":"BgIBCgAABAwMAhQCAAAEAA=="},` +
		`"t":{"id":[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,1],"partitions":"BgIBCgAAAgoKAhQCAAAGBA4CFAIAAAID"}},` +
		`"count":3,"at":7,"by":{"id":"c","host":"h","txn":"x"},"producers":[{"name":1,"id":7,"epoch":2}]}`
	var c Cache
	var stored []byte
	for i, topic := range []string{"t", "a<\"", "t"} {
		r := c.Decode(stored)
		offsets := []Offset{{TopicID: [16]byte{15: 1}, Offset: 11, Committed: 10}, {TopicID: [16]byte{15: 1}, Offset: 4, Committed: -1}}
		offsets[0].Topic, offsets[0].Number, offsets[1].Topic, offsets[1].Number = topic, int32(7-i), topic, 3
		r.Refuse(time.UnixMilli(int64(5+i)), Client{"c", "h", "x"}, Producer{Name: 1, ID: 7, NextEpoch: 2}, offsets)
		stored = c.Encode(r)
	}
	if string(stored) != want {
		t.Errorf("got  %s\nwant %s", stored, want)
	}
}

// A step that is too large loses its records, so its changes must not stay in the cache.
func TestCacheForgetsADroppedChange(t *testing.T) {
	now, offsets := time.UnixMilli(5), []Offset{{TopicPartition: partitionOf(1), Offset: 11, Committed: 10}}
	for name, change := range map[string]func(*Record){
		"a refusal": func(r *Record) {
			r.Refuse(now, Client{}, Producer{}, []Offset{{TopicPartition: partitionOf(0), Offset: 1}})
		},
		"a commit": func(r *Record) { r.CommitPlain(now, offsets) },
		"a reset":  func(r *Record) { r.Reset(now, partitionOf(1), 3) },
	} {
		for _, isEncoded := range []bool{false, true} {
			var c Cache
			r := c.Decode(nil)
			r.Refuse(now, Client{}, Producer{}, offsets)
			stored := c.Encode(r)
			r = c.Decode(stored)
			change(r)
			if isEncoded {
				c.Encode(r)
			}
			if got := storedForm(c.Decode(stored)); got != string(stored) {
				t.Errorf("after %s: got %s, want %s", name, got, stored)
			}
		}
	}
}
