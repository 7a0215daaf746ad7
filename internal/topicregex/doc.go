// Package topicregex matches whole names against the regular expressions of Kafka's clients.
//
// Kafka uses RE2/J, whose syntax differs from Go's in details: escapes, names of groups, Unicode classes and nested
// counts. So this package parses a pattern itself, with the errors of RE2/J, and translates it for package regexp. The
// parser also estimates the size of the program, and refuses a large pattern before any expensive work.
//
// Of the other folders in internal, it may import none.
package topicregex
