package kafka

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator"
)

// silentFetch returns a Fetch that the broker does not answer until there are records.
func silentFetch() []byte { return headed(1, 11, make([]byte, 50)...) }

// idempotentProduce returns a Produce that has a response and no transaction.
func idempotentProduce() []byte { return headed(0, 3, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 9) }

// An idle consumer always has a Fetch that waits for records. It must not delay a restart.
func TestShutdownDoesNotWaitForFetches(t *testing.T) {
	s := newTestServer(t, parkAll)
	b := s.forwardTo()
	idle, behind, committing := s.client(), s.client(), s.client()
	idle.nc.Write(silentFetch())
	<-b.came
	behind.nc.Write(silentFetch())
	<-b.came
	behind.send(4, heartbeatOf("g")) // never gets a response
	corr := committing.send(4, heartbeatOf("g"))
	p := <-s.coordinator.parked
	committing.nc.Write(silentFetch())
	<-b.came
	done := s.shutdown(context.Background())
	idle.closed()
	behind.closed()
	p.reply(kmsg.NewPtrHeartbeatResponse(), nil)
	recv[*kmsg.HeartbeatResponse](committing, corr, heartbeatOf("g"))
	committing.closed()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestShutdownWaitsForProduce checks that Shutdown waits for records that are being written, even if a Fetch was sent
// before them.
func TestShutdownWaitsForProduce(t *testing.T) {
	s := newTestServer(t, replyOK)
	b := s.forwardTo()
	idle, c := s.client(), s.client()
	do[*kmsg.ApiVersionsResponse](idle, 0, apiVersionsRequest())
	var asked [][]byte
	for _, req := range [][]byte{silentFetch(), idempotentProduce()} {
		c.nc.Write(req)
		asked = append(asked, <-b.came)
	}
	done := s.shutdown(context.Background())
	idle.closed()
	select {
	case err := <-done:
		t.Fatalf("Shutdown returned with a Produce in flight: %v", err)
	default:
	}
	for i, answer := range []string{"records", "written"} {
		b.write(t, answerTo(asked[i], []byte(answer)))
		if _, body, err := c.raw(); err != nil || string(body) != answer {
			t.Fatalf("%q, %v", body, err)
		}
	}
	c.closed()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestShutdownWithSlowReader checks that a client which reads nothing does not delay Shutdown.
func TestShutdownWithSlowReader(t *testing.T) {
	s := newTestServer(t, parkAll)
	b := s.forwardTo()
	fetching, committing := s.client(), s.client()
	fetching.nc.Write(silentFetch())
	answer := answerTo(<-b.came, make([]byte, 64<<20))
	nc := b.conn(t)
	written := make(chan struct{})
	go func() {
		defer close(written)
		nc.Write(answer)
	}()
	corr := committing.send(4, heartbeatOf("g"))
	p := <-s.coordinator.parked
	done := s.shutdown(context.Background())
	p.reply(kmsg.NewPtrHeartbeatResponse(), nil)
	recv[*kmsg.HeartbeatResponse](committing, corr, heartbeatOf("g"))
	if err := <-done; err != nil {
		t.Error(err)
	}
	<-written
	if _, _, err := fetching.raw(); err == nil {
		t.Error("the whole response was sent, although the client did not read")
	}
}

// TestShutdownAnswersRequests checks that Shutdown waits for a commit in flight. A parked JoinGroup gets
// NOT_COORDINATOR.
func TestShutdownAnswersRequests(t *testing.T) {
	s := newTestServer(t, parkAll)
	s.topic("t")
	idle, committing, joining, half := s.client(), s.client(), s.client(), s.client()
	do[*kmsg.ApiVersionsResponse](idle, 0, apiVersionsRequest())
	commit, join := commitOf(topicOf("t", [16]byte{}, 0)), joinOf("g")
	c1 := committing.send(9, commit)
	waiting := <-s.coordinator.parked
	c2 := joining.send(9, join)
	late := <-s.coordinator.parked
	half.nc.Write([]byte{0, 0, 1, 0, 0})
	done := s.shutdown(context.Background())
	if got := recv[*kmsg.JoinGroupResponse](joining, c2, join); got.ErrorCode != kerr.NotCoordinator.Code {
		t.Errorf("a parked join got %d", got.ErrorCode)
	}
	joining.closed()
	idle.closed()
	half.closed()
	select {
	case err := <-done:
		t.Fatalf("Shutdown returned with a commit in flight: %v", err)
	default:
	}
	resp, _, _ := replyOK(waiting.req)
	waiting.reply(resp, nil)
	if got := recv[*kmsg.OffsetCommitResponse](committing, c1, commit); showCommit(got) != "t 0:0; " {
		t.Error(showCommit(got))
	}
	committing.closed()
	if err := <-done; err != nil {
		t.Error(err)
	}
	late.reply(kmsg.NewPtrJoinGroupResponse(), nil) // this late reply is ignored
}

// TestShutdownWhileHandlingJoin shuts down while the handler of a JoinGroup still runs. The response must wait for the
// handler.
func TestShutdownWhileHandlingJoin(t *testing.T) {
	s := newTestServer(t, parkAll)
	c := s.client()
	do[*kmsg.ApiVersionsResponse](c, 0, apiVersionsRequest())
	here := s.srv.connections()[0]
	k, err := here.begin(s.srv.table[kmsg.JoinGroup], &wire.Header{Key: 11, Version: 9, CorrelationID: 7}, 0, false)
	if err != nil {
		t.Fatal(err)
	}
	here.drain()
	here.mu.Lock()
	if k.ready {
		t.Error("the response did not wait for the handler")
	}
	here.mu.Unlock()
	join := joinOf("g")
	join.SetVersion(9)
	if err := k.API.Handle(&k.Call, join.AppendTo(nil)); err != nil {
		t.Fatal(err)
	}
	here.handled(k)
	if got := recv[*kmsg.JoinGroupResponse](c, 7, join); got.ErrorCode != kerr.NotCoordinator.Code {
		t.Errorf("it got %d", got.ErrorCode)
	}
	c.closed()
}

// TestShutdownDeadline checks that Shutdown returns at the end of its context, even if requests are still in flight.
func TestShutdownDeadline(t *testing.T) {
	s := newTestServer(t, parkAll)
	c := s.client()
	c.send(4, heartbeatOf("g"))
	p := <-s.coordinator.parked
	ctx, cancel := context.WithCancel(context.Background())
	done := s.shutdown(ctx)
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	c.closed()
	p.reply(nil, coordinator.ErrNotCoordinator)
}

// TestShutdownDuringLongRequest shuts down while a long request is being forwarded.
func TestShutdownDuringLongRequest(t *testing.T) {
	s := newTestServer(t, replyOK)
	b := s.forwardTo()
	c := s.client()
	c.nc.Write(headed(3, 9, make([]byte, 1<<20)...)[:100_000])
	b.conn(t)
	if err := <-s.shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	for {
		if _, err := c.nc.Read(make([]byte, 1000)); err != nil {
			break
		}
	}
}
