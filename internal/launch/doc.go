// Package launch builds kcoord, and runs it as a process of its own for tests and tools.
//
// Of the other folders in internal, it may import none.
package launch
