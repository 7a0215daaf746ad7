package clientpath

import (
	"context"
	"errors"
	"net"

	"github.com/kcoord/kcoord/api/kafka/upstream"
)

// TryHandshake connects to the socket of one of this node's listeners, and runs a client's TLS handshake there. A refusal is a
// fault. Without an answer, as at a connection limit, the result is unknown.
func TryHandshake(ctx context.Context, listener, socket string, handshake func(context.Context, net.Conn) error) Result {
	nc, err := upstream.Account{}.Dial(ctx, socket)
	hasConnected := err == nil
	if hasConnected {
		defer nc.Close()
		err = handshake(ctx, nc)
	}
	switch {
	case err == nil:
		return Result{}
	case !hasConnected, isTimeout(err), wasClosed(err), errors.Is(err, context.Canceled):
		return Result{Unknown: "listener " + listener + " does not answer a TLS handshake (" + describe(err) + ")"}
	}
	return Result{Faults: []Fault{{Text: "Clients cannot reach listener " + listener + ": its TLS handshake fails (" + describe(err) + ")", IsSevere: true}}}
}
