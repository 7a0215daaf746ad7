// Package kafka speaks Kafka's protocol. It answers the requests for the coordinator and forwards all others to the
// broker.
//
// A client that connects to this node gets a directConn. On the leader of a quorum, a relayedConn stands for a client of a
// follower. Both embed conn, which keeps the requests in order.
//
// A directConn reads requests in request.go and finds their handlers in table.go. Each handler has its own file, named
// after the request. Most are in internal/groups, internal/offsets and internal/txns, and see the connection only
// through internal/call. forward.go passes other requests to package proxy. translate.go passes versions that Kafka 4
// removed to package legacy. opaque.go decides about the APIs and versions that kcoord does not understand.
//
// # Order
//
// Responses leave in the order of the requests. Each request becomes a call in the queue of its connection. The calls
// may be completed in any order, but the writer always waits for the response of the first one.
//
// Requests also reach the coordinator in their order. The connection does not wait for the response to frequent
// requests (OffsetCommit, Heartbeat): their shard handles them in this order, and they wait for the disk
// at the same time. After any other request, the connection waits for the response. This matters most for JoinGroup and
// SyncGroup, which may be parked. Kafka does the same, because it handles one request of a connection at a time. A
// request for the coordinator also waits until the broker has answered earlier requests.
//
// # Groups and transactional ids of the broker
//
// A handler first asks who owns the name (internal/call/pass.go). If the broker does, the handler sends the request over
// the client's own connection, in the nearest version that the broker serves. The reader waits for the response, so such
// requests keep their order. If the broker cannot be reached or the owner is unknown, the client gets NOT_COORDINATOR,
// and looks for its coordinator again. Some consumers do not repeat an OffsetFetch after that: see offset_fetch_wait.go.
//
// # Rights
//
// Each handler checks the client's rights before it asks the coordinator, in the same order as Kafka. If a response has
// names that its request did not have, the handler waits for the response and filters it.
//
// # Memory
//
// A connection does not trust the length of a request. Forwarded requests are streamed. Requests for the coordinator
// are read into a buffer that grows with the bytes that have arrived. An idle connection uses about 2 KiB and
// one goroutine with a small stack.
//
// A call and its memory belong to the coordinator until it replies. Then another request uses them. The coordinator may
// keep strings, except the metadata of an OffsetCommit, which it copies.
//
// # Versions and errors
//
// The coordinator knows no versions of requests and responses. Handlers decode a request into the form of its newest
// version, and build the response for the version of the client. call.Code converts the coordinator's errors to Kafka's
// error codes.
//
// If a request does not parse, its connection is closed, and the log says why.
//
// # Panics
//
// A panic closes its connection. Each goroutine of a connection catches panics, and reply callbacks use Call.Guard.
// So code for requests must release locks, memory and writes in flight with defer.
//
// # Differences from Kafka
//
// docs/reference/differences.md lists the main ones. These are intended too:
//
//   - A gateway closes a client's connection to the coordinator if the client has logged in with SASL at a broker that stops.
//     Most libraries reconnect without a rebalance.
//   - kafka-features describe shows transaction.version 1 instead of 2 if kcoord's own feature level or its settings rule out
//     version 2.
package kafka
