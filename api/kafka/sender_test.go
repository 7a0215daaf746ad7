package kafka

import (
	"context"
	"crypto/x509"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/history"
)

func TestCommitsNameTheirSender(t *testing.T) {
	q := &gatewayQuorum{}
	q.role.Store(&Role{})
	s := newTestServer(t, replyOK, func(o *Options) { o.Quorum = q })
	n := s.namesWith("t")
	q.role.Store(&Role{Node: testNode{s.coordinator, listingNode{}}})
	do[*kmsg.OffsetCommitResponse](s.client(), 0, n.Commit()) // kcoord learns about the topic
	s.up.Close()                                              // a refresh would replace the versions
	versions := s.up.Versions()                               // the embedded broker lacks the request that names a principal
	versions.ApiKeys = append(versions.ApiKeys, apiRange(kmsg.CreateDelegationToken, 0, 3))
	for name, role := range map[string]*Role{
		"leader":   {Node: testNode{s.coordinator, listingNode{}}},
		"follower": {Leader: relayingLeader{to: s, wasAsked: new(atomic.Bool)}},
	} {
		q.role.Store(role)
		broker := &saslBroker{}
		here, there := net.Pipe()
		s.srv.start(newDirectConn(s.srv, relayedSocket{there, &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)}}, &port{node: -1, listener: &Listener{
			SASL: true,
			Dial: func(context.Context, int32, *x509.Certificate) (net.Conn, error) {
				near, far := net.Pipe()
				go broker.serve(far)
				return near, nil
			},
		}}))
		c := (&client{t: t, nc: here}).logIn("\x00ok")
		for range 3 {
			do[*kmsg.OffsetCommitResponse](c, 0, n.Commit())
		}
		want := history.Actor{Principal: "User:alice", ClientID: "tester", Host: "/10.0.0.1"}
		if got := s.coordinator.last().(*group.CommitBy).Sender.Actor; got != want || broker.principalsAsked.Load() != 1 {
			t.Errorf("%s: sender %+v after %d questions", name, got, broker.principalsAsked.Load())
		}
		here.Close()
	}
}
