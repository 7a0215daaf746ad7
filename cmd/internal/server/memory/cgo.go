//go:build cgo

package memory

// outsideHeap is the memory of the program's code, and of pebble's cache and memtables, which cgo allocates
// and the C library does not return at once.
const outsideHeap = 128 << 20
