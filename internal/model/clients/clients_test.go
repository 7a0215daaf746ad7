package clients

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

var start = time.Date(2026, 9, 1, 0, 0, 0, 0, time.UTC)

func fetchOf(id string) OldRequest { return OldRequest{Client{id, "/10.0.0.1"}, "Fetch", 2} }

func TestExceptionsOverrideTheDefault(t *testing.T) {
	p := Policy{Default: "deny", ByID: map[string]string{"a": "allow", "": "warn"}}
	for id, want := range map[string]Outcome{"a": Allowed, "": Warned, "A": Denied} {
		if got := p.Decide(id); got != want {
			t.Errorf("%q is %s, want %s", id, got, want)
		}
	}
}

func TestRecordCountsRequestsAndLimitsWarnings(t *testing.T) {
	var r Registry
	for _, step := range []struct {
		minute  int
		outcome Outcome
		warn    bool
	}{
		{0, Allowed, false}, {1, Warned, true}, {10, Warned, false}, {11, Warned, true}, {12, Denied, true}, {13, Denied, false}, {60, Allowed, false},
	} {
		if got := r.Record(fetchOf("a"), step.outcome, start.Add(time.Duration(step.minute)*time.Minute)); got != step.warn {
			t.Errorf("%+v: got %t", step, got)
		}
	}
	usages, _ := r.List()
	if u := usages[0]; len(usages) != 1 || u.Requests != 7 || u.Denied != 2 || u.Outcome != Allowed || !u.FirstSeen.Equal(start) || u.LastSeen.Sub(start) != time.Hour {
		t.Errorf("%+v", usages)
	}
}

func TestFloodOfIDsKeepsActiveClients(t *testing.T) {
	var r Registry
	long := strings.Repeat("€", maxNameBytes)
	for i := range 2 * maxUsages {
		r.Record(fetchOf("active"), Allowed, start)
		r.Record(fetchOf("flood"+strconv.Itoa(i)+long), Allowed, start)
	}
	usages, evicted := r.List()
	if len(usages) != maxUsages || evicted != maxUsages+1 || usages[0].Requests != 2*maxUsages {
		t.Errorf("%d usages, %d evicted, the first is %+v", len(usages), evicted, usages[0])
	}
	for _, u := range usages {
		if len(u.ID) > maxNameBytes+len("…") || !utf8.ValidString(u.ID) {
			t.Fatalf("the registry has kept the id %q", u.ID)
		}
	}
}

func TestMerge(t *testing.T) {
	a, b, later := Client{"a", "/10.0.0.1"}, Client{"a", "/10.0.0.2"}, start.Add(time.Hour)
	got := Merge([]Connected{{b, "", 1, start, false}, {a, "", 1, later, true}, {a, "kgo 1", 1, later, false}, {a, "", 1, start, false}})
	want := []Connected{{a, "", 2, start, true}, {a, "kgo 1", 1, later, false}, {b, "", 1, start, false}}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
