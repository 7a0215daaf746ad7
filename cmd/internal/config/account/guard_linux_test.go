package account

import (
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/net/localuser"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// A listener that the account does not use gets the logins of its clients.
func TestGuardCoversAllUpstreams(t *testing.T) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	address := broker.ListenAddrs()[0]
	var sources config.Sources
	for key, value := range map[string]string{
		"listeners": "A://:1,B://:2", "listener.security.protocol.map": "A:PLAINTEXT,B:PLAINTEXT",
		"upstream": "127.0.0.1:3", "listener.name.b.upstream": address, "sidecar.broker.user": strconv.Itoa(os.Geteuid() + 1),
	} {
		sources.Flags = append(sources.Flags, config.Setting{Key: key, Value: value, Source: "as --set"})
	}
	c, err := config.Load(sources)
	if err != nil {
		t.Fatal(err)
	}
	a, err := Open(c.Account, ssl.Open)
	if err != nil {
		t.Fatal(err)
	}
	b := upstream.Open(upstream.Options{Account: a, Dial: func(context.Context) (net.Conn, error) { return net.Dial("tcp", address) }})
	defer b.Close()
	<-b.Ready()
	_, clientErr := b.DialClientAt(t.Context(), address, nil)
	_, probeErr := Probe(t.Context(), address, c.Listeners[1].Upstream)
	for _, err := range []error{clientErr, probeErr} {
		if _, ok := errors.AsType[localuser.OtherUserError](err); !ok {
			t.Errorf("got %v", err)
		}
	}
}
