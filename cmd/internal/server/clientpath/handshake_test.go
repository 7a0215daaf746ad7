package clientpath

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
)

func TestTryHandshake(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for outcome, want := range map[error]string{
		nil:                      "[] ",
		errors.New("no suite"):   "[{Clients cannot reach listener A: its TLS handshake fails (no suite) true false false}] ",
		io.EOF:                   "[] listener A does not answer a TLS handshake (the connection was closed)",
		context.DeadlineExceeded: "[] listener A does not answer a TLS handshake (no response in time)",
	} {
		r := TryHandshake(t.Context(), "A", l.Addr().String(), func(context.Context, net.Conn) error { return outcome })
		if got := fmt.Sprintf("%v %s", r.Faults, r.Unknown); got != want {
			t.Errorf("\n got %s\nwant %s", got, want)
		}
	}
}
