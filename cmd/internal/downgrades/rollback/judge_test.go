package rollback

import (
	"testing"

	"github.com/kcoord/kcoord/internal/codec/recordbin/recordtest"
	mv "github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

func TestEarlierRecordsChangeNoOutcome(t *testing.T) {
	lines := recordtest.All(t)
	for _, release := range []string{"0.11.0", "2.2", "3.4.0", "3.9", "4.0", "4.4"} {
		to, err := mv.ParseTarget(release)
		if err != nil {
			t.Fatal(err)
		}
		j := newJudge(to)
		for _, l := range lines {
			value, key := l.Bytes(t)
			for _, r := range []recordbatch.Record{
				{Key: key, Value: value}, {Key: key}, {Key: key, Value: value[:len(value)/2]}, {Key: key[:len(key)/2], Value: value},
			} {
				for _, log := range Logs {
					if got, want := j.judge(log, recordbatch.Frame{Magic: 2}, &r).outcome, j.reader.Read(log, r.Key, r.Value); got != want {
						t.Fatalf("%s, %s, key %x, value %x: got %v, want %v", release, log, r.Key, r.Value, got, want)
					}
				}
			}
		}
		if len(j.readings) == 0 {
			t.Errorf("%s: each record was decoded twice", release)
		}
	}
}
