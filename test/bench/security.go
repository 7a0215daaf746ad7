//go:build linux

package main

import (
	"errors"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const user = "alice" // also the password

func (b *bench) grantRights(kafka *rig.Secured) {
	kafka.Grant(b.t, "kcoord", rig.AccountRights...)
	kafka.Grant(b.t, user, rig.OnTopic(topic, kmsg.ACLOperationRead), rig.OnGroup("*", kmsg.ACLOperationRead))
}

// loginRequests authenticate the user with PLAIN.
func loginRequests() (*kmsg.SASLHandshakeRequest, *kmsg.SASLAuthenticateRequest) {
	return &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("\x00" + user + "\x00" + user)}
}

// security compares three kcoords in front of one broker, which only checks logins and rights.
func (b *bench) security() {
	kafka := rig.NewSecured(b.t, 1, nil)
	kafka.Start()
	broker := kafka.Brokers[0]
	b.createTopic(broker)
	b.grantRights(kafka)

	sasl := rig.Settings{
		"upstream.sasl.mechanism": "PLAIN", "upstream.sasl.username": "kcoord", "upstream.sasl.password": "kcoord",
		"authorization.cache.allow.ms": "3600000",
	}
	ssl := rig.Settings{"ssl.keystore.location": kafka.File("server.pem"), "upstream.ssl.truststore.location": kafka.File("ca.crt")}

	plain := b.startInFrontOf(broker.Client)
	withSASL := b.startInFrontOf(broker.Listeners()["CLIENT"], sasl)
	withSASL.logIn = func(conn *rawclient.Conn) (*rawclient.Conn, error) { return conn, logIn(conn) }
	withTLS := b.startInFrontOf(broker.Listeners()["SECURE"], sasl, ssl)
	encrypt := b.encrypt()
	withTLS.logIn = func(conn *rawclient.Conn) (*rawclient.Conn, error) { return withSASL.logIn(encrypt(conn)) }

	short := *b // differences of a few percent need many short turns
	short.rounds, short.turn = 10*b.rounds, b.turn/10
	short.report([]*server{plain, withSASL, withTLS}, b.commitLoad(b.partitions[0], 0))
}

func (b *bench) startInFrontOf(l *rig.Listener, layers ...rig.Settings) *server {
	settings := rig.Settings{"upstream": l.Address, "upstream.security.protocol": l.Protocol}
	for _, layer := range append(layers, b.kcoordSettings()) {
		maps.Copy(settings, layer)
	}
	n := rig.NewNode(b.t, settings)
	n.Start()
	n.AwaitReady()
	return &server{name: l.Protocol, address: n.Address, processes: []process{n}}
}

// logIn authenticates with PLAIN. It also checks that the server enforces ACLs, because the results must include that
// cost.
func logIn(conn *rawclient.Conn) error {
	handshake, password := loginRequests()
	if err := send(conn, handshake, func(r *kmsg.SASLHandshakeResponse) int16 { return r.ErrorCode }); err != nil {
		return err
	}
	if err := send(conn, password, func(r *kmsg.SASLAuthenticateResponse) int16 { return r.ErrorCode }); err != nil {
		return err
	}
	forbidden := rawclient.CommitRequest("group", "", -1, "forbidden", 0, 1, 0, nil)
	err := send(conn, forbidden, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return errors.Join(fmt.Errorf("a commit without rights must fail with %s", kerr.TopicAuthorizationFailed.Message), err)
	}
	return nil
}
