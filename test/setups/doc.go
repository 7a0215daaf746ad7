// Package setups has no code. The suites below it check each way to run kcoord beside real brokers, also with security, and the moves into and out of it.
//
// Of the other folders in test, it may import helpers.
package setups
