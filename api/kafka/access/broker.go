package access

import "github.com/twmb/franz-go/pkg/kmsg"

// Broker is a client's own connection to the broker. Requests on it have the client's principal.
type Broker interface {
	// Ask sends a request and waits for its response. After an error, the connection must be closed.
	Ask(kmsg.Request) (kmsg.Response, error)
}
