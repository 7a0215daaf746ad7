package upstream

import (
	"context"
	"fmt"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
)

// hostLogin uses the broker's address as the password.
type hostLogin struct{ sasl.Mechanism }

func (hostLogin) Authenticate(ctx context.Context, addr string) (sasl.Session, []byte, error) {
	return withPassword(addr).SASL.Authenticate(ctx, addr)
}

func TestLoginGetsTheAddressOfEachBroker(t *testing.T) {
	up := Open(Options{
		Seeds: []string{"seed:1"}, Account: Account{SASL: hostLogin{withPassword("").SASL}},
		DialTo: func(ctx context.Context, addr string) (net.Conn, error) {
			b := newBroker()
			b.password, b.nodes = addr, []int32{1, 2}
			return b.dial(ctx)
		},
	})
	defer up.Close()
	for node := range 2 {
		l := up.linkTo(fmt.Sprint("node:", node+1))
		if err := l.open(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.close()
	}
	<-up.Ready()
	client, err := kgo.NewClient(up.ClientOptions()...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Ping(t.Context()); err != nil {
		t.Error(err)
	}
}
