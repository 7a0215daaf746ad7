// Package logtest defines the behaviour of storage.Backend and storage.Log. Every backend must pass Run. Callers may rely only on
// behaviour that Run checks.
//
// The most important test is a property test. It appends records, folds them (copies them to the table of each key's latest
// record), compacts and reopens the log, and crashes the backend, in any order. Load, Entities and Read must then return the same
// as a simple model, which is a slice of records (see model.go).
package logtest
