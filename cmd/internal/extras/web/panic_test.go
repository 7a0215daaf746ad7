package web

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

func TestPanicLeavesOutOnePart(t *testing.T) {
	panicstest.Expect(t, 1, 0)
	h := newHarness(t, onLoopback)
	h.answers["ListOpenTransactions"] = func(context.Context, any) (proto.Message, error) { panic("bug") }
	h.get("/transactions?wait").expect(http.StatusOK, "kcoord has hit a bug")
}

func TestPanicFreesItsView(t *testing.T) {
	panicstest.Expect(t, maxRenders+1, 0)
	h := newHarness(t, onLoopback)
	page := New(Options{Admin: h, Access: onLoopback, Health: func() string { return "" }})
	defer page.Close()
	h.mux.Handle("GET /bug", page.view("now", func(context.Context, *view) any { panic("bug") }))
	for range maxRenders + 1 {
		h.get("/bug").expect(http.StatusInternalServerError, "kcoord has hit a bug")
	}
}

func TestPanicFailsOnePlan(t *testing.T) {
	panicstest.Expect(t, 2, 0)
	synctest.Test(t, func(t *testing.T) {
		p := newPlans()
		defer p.cancel()
		for _, to := range []string{"3.9", "4.0"} { // the missing client causes panics
			if state := p.get(t.Context(), nil, planKey{to: to}, true); state.Error != panics.ErrRecovered.Error() {
				t.Errorf("the plan for %s: %+v", to, state)
			}
		}
	})
}
