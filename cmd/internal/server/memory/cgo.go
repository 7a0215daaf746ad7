//go:build cgo

package memory

// outsideHeap estimates the memory that Go does not count: the program's code, and pebble's cache and memtables. pebble allocates
// these through cgo, and the C library does not return freed memory at once.
const outsideHeap = 128 << 20
