package kafka

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

// request returns the broker's next request, decoded and as a frame.
func (b *rawBroker) request(t *testing.T) (kmsg.Request, []byte) {
	t.Helper()
	call, err := clustertest.Decode(<-b.came)
	if err != nil || call.ClientID != "tester" {
		t.Fatalf("%T of %q: %v", call.Request, call.ClientID, err)
	}
	return call.Request, call.Frame
}

// TestOldVersionsAreReencoded sends each old request between two forwarded ones, without waiting for responses.
func TestOldVersionsAreReencoded(t *testing.T) {
	s := newTestServer(t, replyOK)
	b, c := s.forwardTo(), s.client()
	for _, a := range served() {
		if a.IsLocal() || a.Key <= kmsg.ListOffsets {
			continue
		}
		for v := range a.Current {
			reqs := []kmsg.Request{kmsg.NewPtrMetadataRequest(), a.Key.Request(), kmsg.NewPtrMetadataRequest()}
			first := c.send(1, reqs[0])
			c.send(v, reqs[1])
			c.send(1, reqs[2])
			nc := <-b.nc
			b.nc <- nc
			for i, version := range []int16{1, a.Current, 1} {
				got, f := b.request(t)
				if got.Key() != reqs[i].Key() || got.GetVersion() != version {
					t.Fatalf("%s v%d: the broker got %s v%d", apiName(a.Key), v, apiName(kmsg.Key(got.Key())), got.GetVersion())
				}
				nc.Write(answerTo(f, got.ResponseKind().AppendTo(nil)))
				recv[kmsg.Response](c, first+int32(i), reqs[i])
			}
		}
	}
}

// TestOldACLsAreLiteral checks that an old request cannot create, show or delete prefixed ACLs (KIP-290).
func TestOldACLsAreLiteral(t *testing.T) {
	s := newTestServer(t, replyOK)
	b := s.forwardTo()
	sent := func(req kmsg.Request) kmsg.Request {
		s.client().send(0, req)
		got, _ := b.request(t)
		return got
	}
	for i, pattern := range []kmsg.ACLResourcePatternType{
		sent(&kmsg.DescribeACLsRequest{}).(*kmsg.DescribeACLsRequest).ResourcePatternType,
		sent(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{}}}).(*kmsg.CreateACLsRequest).Creations[0].ResourcePatternType,
		sent(&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{}}}).(*kmsg.DeleteACLsRequest).Filters[0].ResourcePatternType,
	} {
		if pattern != kmsg.ACLResourcePatternTypeLiteral {
			t.Errorf("request %d: %v", i, pattern)
		}
	}
}

func TestOldFetchIsInterrupted(t *testing.T) {
	for name, interrupt := range map[string]func(*testServer, *rawBroker){
		"shutdown":       func(s *testServer, _ *rawBroker) { <-s.shutdown(context.Background()) },
		"broker closes":  func(_ *testServer, b *rawBroker) { (<-b.nc).Close() },
		"wrong response": func(_ *testServer, b *rawBroker) { (<-b.nc).Write(answerTo(make([]byte, 8), nil)) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t, replyOK)
			b, c := s.forwardTo(), s.client()
			c.send(0, &kmsg.FetchRequest{Topics: []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{}}}}})
			<-b.came
			interrupt(s, b)
			c.closed()
		})
	}
}
