//go:build !cgo

package memory

// outsideHeap is the memory of the program's code. Without cgo, pebble's memory is part of Go's heap.
const outsideHeap = 24 << 20
