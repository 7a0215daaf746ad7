// Package panics limits the damage of a bug to one connection, call or background task, unless the coordinator's state is at
// risk.
//
// Shards and storage run on the goroutines of their callers, and reply callbacks run on the goroutines of storage. So the
// goroutine in which a panic occurs says nothing about the damage. The package looks at the functions that the panic has
// interrupted instead: see the variable stateful.
//
// Nothing is recovered until a Handler is set, so a panic still fails tests and fuzzers.
//
// Of the other folders in internal, it may import none.
package panics
