package web

import (
	"net/http"
	"testing"
	"time"

	pb "github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/config/timearg"
)

func TestCommandsAcceptShownTimes(t *testing.T) {
	for _, name := range []string{"UTC", "Europe/Berlin", "America/Chicago", "America/St_Johns", "Asia/Kathmandu", "Pacific/Kiritimati", "Pacific/Pago_Pago"} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		v := &view{Now: time.Date(2026, 12, 31, 23, 30, 7, 0, time.UTC), Zone: zone}
		// Berlin repeats an hour on October 25.
		for at := v.Now.Add(3 * day); v.Now.Sub(at) < 400*day; at = at.Add(-23 * time.Hour) {
			for _, at := range []time.Time{at, time.Date(2026, 10, 25, at.Hour(), 30, 0, 0, time.UTC)} {
				shown := v.Time(at.UnixMilli()).Local
				if got, err := timearg.Parse(shown, v.Now); err != nil || !got.Equal(at) {
					t.Fatalf("%s in %s is shown as %q, which means %s: %v", at, name, shown, got, err)
				}
			}
		}
	}
}

func TestTimesAreLocal(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["ListGroupEvents"] = events(&pb.GroupEvent{AtMs: ago(time.Hour), Kind: "reset", Changes: []*pb.OffsetMove{{Topic: "t", After: new(int64)}}})
		for zone, want := range map[string][]string{
			"Asia/Kathmandu": {"Over time UTC+5:45", "Jan 1 04:45:00 UTC+5:45 reset", "Jan 1 01:00 02:00 03:00 04:00 05:00", "As of Jan 1 05:45:00 UTC+5:45,"},
			"Mars/Olympus":   {"Dec 31 23:00:00 UTC reset"},
			"../zoneinfo":    {"Dec 31 23:00:00 UTC reset"},
		} {
			r := request("/group?id=a&range=6h")
			r.AddCookie(&http.Cookie{Name: zoneCookie, Value: zone})
			h.serve(r).expect(200, append(want, "--at 1999-12-31T23:00:00.000Z")...)
		}
	})
}
