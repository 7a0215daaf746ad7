package lag

import (
	"errors"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// deniedSource may describe no topic.
type deniedSource struct{ steadySource }

func (*deniedSource) Ranges(topics []string) (Ranges, error) {
	if len(topics) > 0 {
		return nil, errors.New("denied")
	}
	return Ranges{}, nil
}

func TestIgnoredGroupsKeepTheLagComplete(t *testing.T) {
	for id, want := range map[string]bool{"console-consumer-7": true, "billing": false} {
		s := &deniedSource{steadySource{group: Scanned{ID: id, Offsets: []entity.Offset{{Topic: "t"}}, Readers: []entity.Member{{MayReadAny: true}}}}}
		if got := Compute(s, Rules{}, true).IsComplete(); got != want {
			t.Errorf("with %s, the lag is complete: %t", id, got)
		}
	}
}

// TestHourlySink has a sink that commits when it closes a file, and stops after its first hour.
func TestHourlySink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := &Cache{}, &steadySource{began: time.Now()}
		c.SetRules(Rules{Groups: []GroupRule{{Pattern: regexp.MustCompile("g"), Rule: Rule{LateAfter: 70 * time.Minute}}}})
		for minute := range 140 {
			if minute == 0 || minute == 60 {
				now := time.Now()
				s.group = Scanned{ID: "g", Members: 1, Committed: now, Offsets: []entity.Offset{{Topic: "t", Partition: 0, Offset: s.end(), Committed: now.UnixMilli()}, {Topic: "t", Partition: 1, Offset: s.end(), Committed: now.UnixMilli()}}}
			}
			if got := findingOf(t, c, s).Kind; minute < 130 && got != "" || minute > 131 && got != diagnosis.Stuck {
				t.Errorf("minute %d: %q", minute, got)
			}
			time.Sleep(time.Minute)
		}
	})
}
