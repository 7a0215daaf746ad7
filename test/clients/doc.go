// Package clients has no code. The suites below it check that real and scripted clients get Kafka's responses.
//
// Of the other folders in test, it may import helpers.
package clients
