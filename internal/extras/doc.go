// Package extras has no code. The packages below it have the rules of the extras: the lag, the findings, and the search for
// earlier offsets in a history.
//
// Of the other folders in internal, it may import model, panics, text and topicregex.
package extras
