package leader

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

func TestPanicEndsTheSession(t *testing.T) {
	panicstest.Expect(t, 1, 0)
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go Term{Owners: func(context.Context, []ownership.Question) []ownership.Answer { panic("bug") }}.Serve(t.Context(), far)
		s, err := Open(t.Context(), near)
		if err != nil {
			t.Fatal(err)
		}
		if a := s.Owners(t.Context(), []ownership.Question{{}})[0]; a.Owner != ownership.Nobody {
			t.Errorf("the follower takes %v for the owner", a.Owner)
		}
		<-s.Done()
	})
}
