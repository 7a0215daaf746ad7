// Package wait has the ways in which kcoord's goroutines wait: for a time, a signal, a reply or a durable write.
//
// Of the other folders in internal, it may import none.
package wait
