package history

import (
	"testing"
	"time"
)

func TestFindDeparture(t *testing.T) {
	const silent = "sent no heartbeat in time"
	rebalance := func(second int64, members int, joined, left string) Event {
		r := &Rebalance{MemberCount: members, Duration: 2 * time.Second}
		if joined != "" {
			r.Joined = []string{joined}
		}
		if left != "" {
			r.Left, r.LeftBecause = []string{left}, map[string]string{left: silent}
		}
		stored, _ := DecodeEvent(AppendEvent(nil, Event{At: time.Unix(second, 0), Kind: Rebalanced, Rebalance: r}))
		return stored
	}
	refusal, _ := DecodeEvent(AppendEvent(nil, Event{At: time.Unix(10, 0), Kind: CommitRefused, By: Actor{MemberID: "z"}, Successor: Actor{MemberID: "owner"}}))
	for name, c := range map[string]struct {
		events             []Event
		because, successor string
	}{
		"replaced in one rebalance":      {[]Event{rebalance(5, 1, "b", "z")}, silent, "b"},
		"the group was empty meanwhile":  {[]Event{rebalance(3, 0, "", "z"), rebalance(6, 1, "b", ""), rebalance(9, 1, "c", "b")}, silent, "b"},
		"any of two may have followed":   {[]Event{rebalance(5, 2, "b", "z")}, silent, ""},
		"the refusal names the owner":    {[]Event{rebalance(5, 2, "b", "z"), refusal}, silent, "owner"},
		"refused during the rebalance":   {[]Event{rebalance(11, 1, "b", "z")}, silent, "b"},
		"removed long after its refusal": {[]Event{rebalance(20, 1, "b", "z")}, "", ""},
	} {
		if d := FindDeparture(c.events, "z", refusal.At); d.Because != c.because || d.Successor.MemberID != c.successor {
			t.Errorf("%s: got %+v", name, d)
		}
	}
}
