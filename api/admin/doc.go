// Package admin implements the gRPC API for operators. It has no state of its own. Like Kafka's clients, it sends
// requests to the Node, so its responses contain only durable state.
//
// It only converts messages, checks roles and writes the audit log. The decisions are in the packages below internal, which
// know no protobuf message of this API.
//
// Every call passes guard.go, which authenticates and authorizes it before the request is read. A follower does that
// itself, and forwards the call with the principal. The leader accepts forwarded principals only on a second gRPC
// server, which gets its connections from the quorum port.
package admin
