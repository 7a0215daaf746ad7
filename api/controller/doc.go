// Package controller is the quorum port: it serves the other nodes of the quorum and Kafka's tools for controllers.
//
// The first four bytes of a connection say what it carries. A Kafka client begins with the length of a request. Another
// node begins with bytes that would be a negative length, and that name a Service. The port hands such a connection to
// the service, and does not look at it again.
//
// Each client of the port can read and change all data. So the port needs mutual TLS, unless it is on loopback. The
// same rule applies to the connections that it opens.
//
// Idle or broken clients must not lock out the other nodes. So the port limits the connections that have not yet named
// a service, and those of Kafka clients. At a limit it closes the oldest connection, instead of refusing the newest.
//
// The conditions for changes of the voters are in package quorum. This package only translates its errors to Kafka's
// codes.
package controller
