// Package admin implements the gRPC API for operators. It has no state of its own. Like Kafka's clients, it sends
// requests to the Node, so its responses contain only durable state.
//
// It validates and converts messages, checks roles and writes the audit log. The packages in api/admin/internal make plans,
// find the lag and find hanging transactions. They know no message of this API.
//
// Every call passes guard.go, which authenticates and authorizes it before the request is read. A follower does that
// itself, and forwards the call with the principal. The leader accepts forwarded principals only on a second gRPC
// server, which gets its connections from the quorum port.
package admin
