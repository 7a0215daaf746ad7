//go:build !cgo

package memory

// outsideHeap estimates the memory that Go does not count. Without cgo, that is only the program's code, because pebble's memory
// is then part of Go's heap.
const outsideHeap = 24 << 20
