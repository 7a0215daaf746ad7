package admin

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/internal/model/history"
)

func TestListThinsSamplesFirst(t *testing.T) {
	var events []history.Event
	for i, kind := range "rppppppRpp" {
		e := history.Event{At: time.UnixMilli(int64(i)), Kind: history.Progress}
		if kind != 'p' {
			e.Kind, e.By.ClientID = history.Reset, "\xff"
		}
		events = append(events, e)
	}
	for limit, want := range map[int]string{1: "7", 2: "07", 3: "079", 6: "024679", 10: "0123456789", 50: "0123456789"} {
		resp, got := listEvents(events, limit), ""
		for _, e := range resp.GetEvents() {
			got += fmt.Sprint(e.GetAtMs())
		}
		if _, err := proto.Marshal(resp); err != nil || got != want || resp.GetTruncated() != (limit < 10) {
			t.Errorf("limit %d: got %s, truncated: %t, %v; want %s", limit, got, resp.GetTruncated(), err, want)
		}
	}
}

func TestLatestDeletedGroups(t *testing.T) {
	latest := latestDeleted{Limit: 2}
	for i := range int64(20) {
		latest.Add(fmt.Sprint(i*7%20), history.Event{At: time.UnixMilli(i * 7 % 20)})
	}
	if r := latest.Response(); r.GetTotal() != 20 || len(r.GetGroups()) != 2 || r.GetGroups()[0].GetGroup() != "19" || r.GetGroups()[1].GetGroup() != "18" {
		t.Error(r)
	}
}
