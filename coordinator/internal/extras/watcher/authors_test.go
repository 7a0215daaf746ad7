package watcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

func TestLateTombstonesKeepTheirAuthor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a authors
		p, written := &history.Passage{ID: 1}, now()
		a.announce("g", p)
		a.announce("g", p.Answered(true))
		<-time.After(10 * time.Second)
		a.prune(time.Now())
		if a.take("g", now(), nil) != nil {
			t.Error("a later deletion got the author")
		}
		if a.take("g", written, nil) == nil {
			t.Error("the deletion has lost its author")
		}
	})
}
