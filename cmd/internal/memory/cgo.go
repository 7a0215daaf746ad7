//go:build cgo

package memory

// outsideHeap is the memory of the program's code, and of pebble's cache and memtables, which cgo allocates.
const outsideHeap = 96 << 20
