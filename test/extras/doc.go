// Package extras has no code. The suites below it check the history, the watch, the findings, the page and large plans.
//
// Of the other folders in test, it may import helpers.
package extras
