package wire

import (
	"errors"
	"fmt"
)

// Errors of messages that cannot be read. Each one ends its connection.
var (
	ErrTooLarge     = errors.New("the request is larger than socket.request.max.bytes")
	errTLS          = fmt.Errorf("%w: it looks like TLS, which this listener does not use: check the client's security.protocol", ErrTooLarge)
	errHTTP         = fmt.Errorf("%w: it looks like HTTP or gRPC: kcoord serves them on other ports (settings http and admin)", ErrTooLarge)
	ErrMemory       = errors.New("other large requests use all the memory that is available for them: send smaller requests")
	ErrNegativeSize = errors.New("the request's length is zero or negative")
	ErrMalformed    = errors.New("the request cannot be decoded")
	ErrMismatch     = errors.New("the broker sent an unexpected response")
)
