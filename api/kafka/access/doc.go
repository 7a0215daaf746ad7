// Package access lets the broker decide who a client is, and what it may do. It uses only the client's own connection
// to the broker.
//
// A Session passes the client's SASL exchange to the broker.
//
// To learn whether the client has a right, kcoord sends a test request that needs this right and changes nothing
// (probes.go). This works with every authorizer. A Cache keeps the decisions of one connection.
//
// Only an error code that Kafka returns after it has authorized the request grants the right. If a response has an
// unexpected code or lacks a name, the result is ErrUndecided. The caller must then close the connection, so that the
// client retries. It must not report a denial, because clients treat that as fatal.
//
// Rights are also checked on PLAINTEXT, until the brokers report that they have no authorizer. The last answer is stored in
// the data folder, for a start without brokers.
//
// # Differences from Kafka
//
//   - A request that interrupts a SASL exchange closes the connection without ILLEGAL_SASL_STATE, because nothing else is
//     decoded before the login. ApiVersions is always answered.
//   - If the authorizer fails, the connection is closed, so that the client retries.
//   - The authorizer logs a denial for each hidden group in a listing, and for each hidden topic that matches a regular
//     expression.
package access
