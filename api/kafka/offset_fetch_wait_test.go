package kafka

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
)

const closedFetch = "closed"

func waitsForever(o *Options) { o.fetchWait = time.Hour }
func waitsBriefly(o *Options) { o.fetchWait = time.Nanosecond }

func parkFetches(req group.Request) (group.Response, error, bool) {
	resp, err, _ := replyOK(req)
	_, isFetch := req.(group.Fetch)
	return resp, err, !isFetch
}

func failFetches(err error) func(group.Request) (group.Response, error, bool) {
	return func(req group.Request) (group.Response, error, bool) {
		if _, isFetch := req.(group.Fetch); isFetch {
			return nil, err, true
		}
		return replyOK(req)
	}
}

func fetchOutcome(c *client, version int16) string {
	c.send(version, fetchOf(version, [16]byte{}, "g"))
	return readFetch(c, version)
}

// readFetch returns the group's error code, and OFFSET/CODE for each partition of the first topic.
func readFetch(c *client, version int16) string {
	_, body, err := c.raw()
	if err != nil {
		c.closed()
		return closedFetch
	}
	resp := &kmsg.OffsetFetchResponse{Version: version}
	if err := wire.DecodeResponse(resp, body); err != nil {
		c.t.Fatal(err)
	}
	g := cluster.OnlyGroup("", resp)
	if version >= fetchWithGroups {
		g = resp.Groups[0]
	}
	outcome := fmt.Sprint(g.ErrorCode)
	if len(g.Topics) > 0 {
		for _, p := range g.Topics[0].Partitions {
			outcome += fmt.Sprintf(" %d/%d", p.Offset, p.ErrorCode)
		}
	}
	return outcome
}

// eachRoute runs a test with a server that coordinates, and with a follower that relays to one.
func eachRoute(t *testing.T, decide func(group.Request) (group.Response, error, bool), wait func(*Options), test func(t *testing.T, front, back *testServer)) {
	t.Run("direct", func(t *testing.T) {
		s := newTestServer(t, decide, wait)
		test(t, s, s)
	})
	t.Run("relayed", func(t *testing.T) {
		q := &splitQuorum{}
		q.role.Store(&Role{})
		front, back := newTestServer(t, replyOK, q.follows, wait), newTestServer(t, decide, leading, waitsForever)
		q.followServer(t, back)
		test(t, front, back)
	})
}

func TestFetchIsAnsweredLate(t *testing.T) {
	eachRoute(t, parkFetches, waitsForever, func(t *testing.T, front, back *testServer) {
		for _, version := range []int16{1, 3, 9} {
			c := front.client()
			c.send(version, fetchOf(version, [16]byte{}, "g"))
			(<-back.coordinator.parked).reply(nil, coordinator.ErrLoading)
			select {
			case p := <-back.coordinator.parked:
				resp, _, _ := replyOK(p.req)
				p.reply(resp, nil)
			case <-time.After(patience):
				t.Fatalf("v%d: the request is not repeated", version)
			}
			if got := readFetch(c, version); got != "0 7/0 7/0" {
				t.Errorf("v%d: %s", version, got)
			}
		}
	})
}

// The sizes include a request that exactly fills the read buffer.
func TestHeartbeatEndsTheWait(t *testing.T) {
	eachRoute(t, parkFetches, waitsForever, func(t *testing.T, front, back *testServer) {
		req := fetchOf(5, [16]byte{}, "")
		req.Version, req.Group = 5, ""
		empty := len(frame(0, req))
		for _, size := range []int{100, 256, 4096} {
			c := front.client()
			req.Group = strings.Repeat("g", size-empty)
			c.send(5, req)
			p, heartbeat := <-back.coordinator.parked, heartbeatOf("g")
			corr := c.send(3, heartbeat)
			answered := make(chan string)
			go func() { answered <- readFetch(c, 5) }()
			got := ""
			for got == "" {
				p.reply(nil, coordinator.ErrLoading)
				select {
				case p = <-back.coordinator.parked:
				case got = <-answered:
				}
			}
			if code := recv[*kmsg.HeartbeatResponse](c, corr, heartbeat).ErrorCode; got != "14 -1/14 -1/14" || code != 0 {
				t.Errorf("%d bytes: the fetch gets %s, and the heartbeat %d", size, got, code)
			}
		}
	})
}

func TestShutdownEndsTheWait(t *testing.T) {
	s := newTestServer(t, parkFetches, waitsForever)
	c := s.client()
	c.send(9, fetchOf(9, [16]byte{}, "g"))
	p, stopped := <-s.coordinator.parked, make(chan error)
	go func() { stopped <- s.srv.Shutdown(context.Background()) }()
	<-s.srv.stop
	p.reply(nil, coordinator.ErrLoading)
	if got, err := readFetch(c, 9), <-stopped; got != "14" || err != nil {
		t.Errorf("the fetch gets %s, and the shutdown %v", got, err)
	}
}

func TestRefusedFetchIsNotMisread(t *testing.T) {
	errs := [3]error{coordinator.ErrLoading, upstream.ErrUnavailable, coordinator.ErrNotCoordinator}
	clients := []struct {
		software string
		version  int16
		want     [3]string // for each error
	}{
		{"", 0, [3]string{"0 -1/14 -1/14", "0 -1/15 -1/15", "0 -1/16 -1/16"}},
		{"", 1, [3]string{closedFetch, closedFetch, closedFetch}},
		{"sarama", 1, [3]string{closedFetch, closedFetch, closedFetch}},
		{"", 3, [3]string{"14 -1/14 -1/14", "15 -1/16 -1/16", "16 -1/16 -1/16"}},
		{"unknown", 5, [3]string{"14 -1/14 -1/14", "15 -1/16 -1/16", "16 -1/16 -1/16"}},
		{"librdkafka", 7, [3]string{"7", closedFetch, closedFetch}},
		{"renamed", 7, [3]string{"7", closedFetch, closedFetch}},
		{"confluent-kafka-go", 9, [3]string{"7 -1/113 -1/113", closedFetch, closedFetch}},
		{"apache-kafka-java", 9, [3]string{"14", "15", "16"}},
	}
	for i, err := range errs {
		wait := waitsForever // a client at the wrong node must not wait
		if i == 0 {
			wait = waitsBriefly
		}
		eachRoute(t, failFetches(err), wait, func(t *testing.T, front, _ *testServer) {
			t.Parallel()
			for _, c := range clients {
				if got := fetchOutcome(greetedAs(front.client(), c.software), c.version); got != c.want[i] {
					t.Errorf("%q with v%d after %q: got %s, want %s", c.software, c.version, err, got, c.want[i])
				}
			}
		})
	}
}

func TestToolsGetTheErrorAtOnce(t *testing.T) {
	s := newTestServer(t, failFetches(coordinator.ErrLoading), waitsForever)
	c := greetedAs(s.client(), "librdkafka")
	for version, req := range map[int16]*kmsg.OffsetFetchRequest{7: {Group: "g"}, 9: fetchOf(9, [16]byte{}, "g", "h")} {
		c.send(version, req)
		if got := readFetch(c, version); got != "14" {
			t.Errorf("v%d: %s", version, got)
		}
	}
}

func TestFetchAtBrokerIsNotMisread(t *testing.T) {
	s := newPassServer(t, passOptions{change: waitsForever})
	s.create("broker")
	fetch := func() string {
		c, req := greetedAs(s.client(), "librdkafka"), fetchOf(7, s.topicID, "broker")
		req.Group = "broker"
		c.send(7, req)
		return readFetch(c, 7)
	}
	for code, want := range map[int16]string{kerr.CoordinatorLoadInProgress.Code: "0 5/0 -1/0", kerr.NotCoordinator.Code: closedFetch} {
		s.answer(kmsg.OffsetFetch, func(kmsg.Request) kmsg.Response { return &kmsg.OffsetFetchResponse{ErrorCode: code} })
		if got := fetch(); got != want {
			t.Errorf("the broker sends %d: got %s, want %s", code, got, want)
		}
	}
	s.fake.ControlKey(kmsg.OffsetFetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, net.ErrClosed, true })
	if got := fetch(); got != closedFetch {
		t.Errorf("the connection to the broker breaks: %s", got)
	}
	s.fake.ControlKey(kmsg.OffsetFetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		s.fake.DropControl()
		s.owners.isTaken.Store(true)
		return nil, nil, false
	})
	if got := fetch(); got != "0 7/0 7/0" {
		t.Errorf("a take overtakes the request: %s", got)
	}
}
