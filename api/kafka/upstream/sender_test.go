package upstream

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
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
				if _, _, err := s.(*sender).take(ctx, 4, req); err != nil {
					break
				}
			}
			if taken != want {
				t.Errorf("%T gets %d links, want %d", req, taken, want)
			}
		}
	})
}

func TestOpenLinksComeFirst(t *testing.T) {
	up := Open(Options{Dial: newBroker().dial})
	defer up.Close()
	untyped, closeAll := up.Sender()
	defer closeAll()
	s, req := untyped.(*sender), kmsg.NewPtrOffsetCommitRequest()
	take := func() (*link, *pool) {
		l, p, err := s.take(t.Context(), cluster.AnyBroker, req)
		if err != nil {
			t.Fatal(err)
		}
		return l, p
	}
	open, p := take()
	closed, _ := take()
	if err := open.open(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.put(open, p, req)
	s.put(closed, p, req)
	next, _ := take()
	defer s.put(next, p, req)
	if next != open {
		t.Error("the next request would connect, although a link is open")
	}
}

func TestOnlySentRequestsMayArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		up := b.open(t, Options{})
		<-up.Ready()
		s, closeAll := up.Sender()
		defer closeAll()
		send := func() error {
			_, err := s.Send(t.Context(), cluster.AnyBroker, kmsg.NewPtrWriteTxnMarkersRequest())
			return err
		}
		if err := send(); err != nil {
			t.Fatal(err)
		}
		b.with(func() { b.hangs = true })
		if err := send(); !cluster.MayArrive(err) {
			t.Errorf("the broker hangs: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.Send(ctx, cluster.AnyBroker, kmsg.NewPtrWriteTxnMarkersRequest()); !strings.Contains(fmt.Sprint(err), "no answer in time") {
			t.Errorf("the caller's time is over: %v", err)
		}
		b.with(func() { b.down = true })
		if err := send(); err == nil || cluster.MayArrive(err) {
			t.Errorf("the broker is down: %v", err)
		}
	})
}

func TestSettingsAreReadAfterAHangUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		up := b.open(t, Options{})
		<-up.Ready()
		s, closeAll := up.Sender()
		defer closeAll()
		for range 2 {
			if _, err := s.Send(t.Context(), cluster.AnyBroker, kmsg.NewPtrDescribeConfigsRequest()); err != nil {
				t.Error(err)
			}
			b.hangUp()
		}
	})
}

func TestThrottledFetchDelaysNoOtherRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		untyped, closeAll := newBroker().open(t, Options{}).Sender()
		defer closeAll()
		s, req := untyped.(*sender), kmsg.NewPtrFetchRequest()
		muted, p, err := s.take(t.Context(), cluster.AnyBroker, req)
		if err == nil {
			err = muted.open(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		muted.throttle = 5 * time.Second
		s.release(muted, p, req)
		for _, isOver := range []bool{false, true} {
			next, _, _ := s.take(t.Context(), cluster.AnyBroker, req)
			s.put(next, p, req)
			if (next == muted) != isOver {
				t.Errorf("the throttle time is over: %t; the link is used: %t", isOver, next == muted)
			}
			time.Sleep(6 * time.Second)
		}
	})
}
