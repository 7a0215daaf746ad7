package upstream

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCommitsHaveTheirOwnLinks(t *testing.T) {
	up := Open(Options{Dial: newBroker().dial})
	defer up.Close()
	s, closeAll := up.Sender()
	defer closeAll()
	synctest.Test(t, func(t *testing.T) {
		for req, want := range map[kmsg.Request]int{&kmsg.OffsetFetchRequest{}: maxLinks, &kmsg.OffsetCommitRequest{}: maxCommitLinks} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			taken := 0
			for ; taken <= want; taken++ {
				l, _, err := s.(*sender).take(ctx, 4, req)
				if err != nil {
					break
				}
				if l.isEssential != (taken < maxLinks) {
					t.Errorf("%T: link %d has priority over clients: %v", req, taken, l.isEssential)
				}
			}
			if taken != want {
				t.Errorf("%T gets %d links, want %d", req, taken, want)
			}
		}
	})
}
