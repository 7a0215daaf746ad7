package call

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

// API is a line of the dispatch table. The comment of each flag says what the flag means if it is set.
type API struct {
	Key      kmsg.Key
	Min, Max int16 // the first and last version that kcoord serves
	Current  int16 // the first version that Kafka 4 serves; only old clients send earlier ones (KIP-896)
	Flexible int16 // the first version whose header has tags; the server sets it

	// Handle is nil if the broker answers all requests.
	Handle Handler
	// Pipelined: the connection's next request does not wait for the response.
	Pipelined bool
	// SurvivesTake matters if kcoord takes over a group while the broker is still handling a forwarded request for it. With this
	// flag, kcoord then handles the request itself. Without it, kcoord answers NOT_COORDINATOR, which makes clients back off. The
	// flag is set for the APIs that keep a stable classic group running: Heartbeat, OffsetCommit and OffsetFetch.
	SurvivesTake bool
	// IsForCoordinator: clients send the request to the coordinator of its group or transactional id.
	IsForCoordinator bool
	// IsForTxn: clients send the request to a transaction coordinator, not to a group coordinator.
	IsForTxn bool
	// Parks: the request may be parked. A shutdown does not wait for it.
	Parks bool
	// Polls: the broker may wait for records before it answers. A shutdown does not wait for the answer, because the
	// client asks again.
	Polls bool
	// Route reads the first bytes of a request to find out who handles the request. It returns false if it needs more bytes. If
	// Route is nil, all requests of the API are handled in the same way.
	Route func(version int16, body []byte) (Route, bool)
	// RouteByAll: Route gets the whole request.
	RouteByAll bool
	// Topics: the request may change the broker's topics.
	Topics bool
	// Deletes: the request may delete topics.
	Deletes bool
	// Optional: some brokers do not have the API. It is announced only if the broker announces it.
	Optional bool
	// IsOpaque marks an API that only brokers use. A sidecar forwards its requests without decoding them, and a gateway
	// refuses them.
	IsOpaque bool
}

// IsForwarded reports whether the broker gets all requests of an API, without a check by kcoord.
func (a *API) IsForwarded() bool { return a.Handle == nil && a.Route == nil }

// IsLocal reports whether kcoord answers all requests of an API.
func (a *API) IsLocal() bool { return a.Handle != nil && a.Route == nil }

// IsOld reports whether Kafka 4 has removed a version of the API.
func (a *API) IsOld(version int16) bool { return a.Min <= version && version < a.Current }

// Handler decodes a request, passes it to the coordinator and sets the function that builds the response. An error
// closes the connection.
type Handler func(k *Call, body []byte) error

// Decoded returns a Handler that lets kmsg decode the request.
func Decoded[T any, R interface {
	*T
	kmsg.Request
	Default()
}](handle func(*Call, R) error) Handler {
	return func(k *Call, body []byte) error {
		req := R(new(T))
		req.Default()
		req.SetVersion(k.Version)
		if err := wire.DecodeRequest(req, body); err != nil {
			return err
		}
		return handle(k, req)
	}
}

// Route tells whether kcoord or the broker handles a request. For some APIs, this depends on the content of the
// request.
type Route int8

// The routes of a request.
const (
	ToBroker       Route = iota
	ToBrokerSilent       // like ToBroker, for a request without a response
	ToHandler            // kcoord answers it
	ToBrokerInTxn        // kcoord checks the transaction, and then the broker handles the request
	ToBrokerInTxnSilent
)
