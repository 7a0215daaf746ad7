package classic

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/slow"
)

// TestTransitions tries every transition from every state.
func TestTransitions(t *testing.T) {
	now := time.UnixMilli(1)
	all := []groupState{empty, preparingRebalance, completingRebalance, stable, dead}
	allowed := map[[2]groupState]bool{
		{empty, preparingRebalance}:               true,
		{stable, preparingRebalance}:              true,
		{completingRebalance, preparingRebalance}: true,
		{preparingRebalance, completingRebalance}: true,
		{preparingRebalance, empty}:               true,
		{completingRebalance, stable}:             true,
	}
	for _, s := range all {
		allowed[[2]groupState{s, dead}] = true
	}
	for _, from := range all {
		for _, to := range all {
			g := &Group{id: "g", state: from}
			failure := func() (failure any) {
				defer func() { failure = recover() }()
				g.transitionTo(to, now)
				return nil
			}()
			switch want := fmt.Sprintf("group %q: from %v to %v", "g", from, to); {
			case allowed[[2]groupState{from, to}] && (failure != nil || g.state != to || g.previous != from || !g.since.Equal(now)):
				t.Errorf("from %v to %v: %v, %+v", from, to, failure, g)
			case !allowed[[2]groupState{from, to}] && failure != want:
				t.Errorf("from %v to %v: %v", from, to, failure)
			}
		}
	}
}

func TestSubscription(t *testing.T) {
	good := "\x00\x01\x00\x00\x00\x02\x00\x01t\x00\x01u\xff\xff\xff\xff"
	for name, c := range map[string]struct {
		in     string
		topics []string
		ok     bool
	}{
		"two topics":        {good, []string{"t", "u"}, true},
		"a later version":   {"\x00\x09" + good[2:] + "more", []string{"t", "u"}, true},
		"no topics":         {"\x00\x00\x00\x00\x00\x00\xff\xff\xff\xff", nil, true},
		"user data":         {"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01x", nil, true},
		"nothing":           {"", nil, false},
		"only a version":    {"\x00\x00", nil, false},
		"cut in a topic":    {good[:9], nil, false},
		"cut user data":     {good[:len(good)-1], nil, false},
		"negative version":  {"\xff\xff" + good[2:], nil, false},
		"null topics":       {"\x00\x00\xff\xff\xff\xff\xff\xff\xff\xff", nil, false},
		"a null topic":      {"\x00\x00\x00\x00\x00\x01\xff\xff\xff\xff\xff\xff", nil, false},
		"far too many":      {"\x00\x00\x7f\xff\xff\xff\xff\xff\xff\xff", nil, false},
		"long user data":    {"\x00\x00\x00\x00\x00\x00\x7f\xff\xff\xff", nil, false},
		"the word range":    {"range", nil, false},
		"zeros are no name": {"\x00\x00\x00\x00\x00\x01\x00\x00\xff\xff\xff\xff", []string{""}, true},
	} {
		topics := map[string]struct{}{}
		ok := addSubscription(topics, []byte(c.in))
		var got []string
		for s := range topics {
			got = append(got, s)
		}
		slices.Sort(got)
		if ok != c.ok || ok && !slices.Equal(got, c.topics) {
			t.Errorf("%s: %v %q", name, ok, got)
		}
	}
}

// TestLongReason checks that the reason of a client cannot take much memory or fill the log.
func TestLongReason(t *testing.T) {
	g, long := New("g", time.UnixMilli(1)), strings.Repeat("ä", 1000)
	g.beginRebalance(&Step{Now: time.UnixMilli(1)}, MemberJoined, nil, &long)
	if got := g.LatestRebalance().Reason; got != long[:254] {
		t.Errorf("%d bytes: %q", len(got), got)
	}
}

// TestBucket checks that the function bucket returns the same index as a Java HashMap.
func TestBucket(t *testing.T) {
	for s, want := range map[string]uint32{
		"": 0, "a": 1, "range": 9, "sticky": 8, "roundrobin": 10, "cooperative-sticky": 15, "𝄞": 1,
	} {
		if got := bucket(s, 16); got != want {
			t.Errorf("%q: %d, not %d", s, got, want)
		}
	}
}

// TestMostProtocols joins with as many protocols as a request can name, if SLOW_TESTS is set. If each protocol were
// compared with all others, the test would time out.
func TestMostProtocols(t *testing.T) {
	r, count := kmsg.NewPtrJoinGroupRequest(), slow.Pick(100_000, 1_000_000)
	for i := range count {
		r.Protocols = append(r.Protocols, kmsg.JoinGroupRequestProtocol{Name: fmt.Sprint(i)}, kmsg.JoinGroupRequestProtocol{Name: fmt.Sprint(i)})
	}
	if n := len(protocolsOf(Join{JoinGroupRequest: r})); n != count {
		t.Errorf("%d protocols", n)
	}
}
