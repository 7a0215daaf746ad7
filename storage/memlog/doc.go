// Package memlog keeps logs in memory, for tests. It behaves as storage/logtest defines, like the backend on disk.
//
// Tests can cause faults. Hold keeps appended steps from becoming durable, and Release lets some of them become
// durable. So a test notices replies that are sent too early. DelayLazy does the same for lazy steps only. FailNext makes an append fail. The test chooses whether
// the records are written nevertheless, because callers must handle both cases. Crash drops all records that are not
// durable. After each visit the backend overwrites the bytes that the visitor got, so that a test fails if the visitor
// keeps them.
//
// A Backend that was created by New makes steps durable in its own goroutine, until Close or Crash. One that was
// created by NewManual does so only when Sync is called. Sync calls the durable callbacks itself, so the tests are
// deterministic.
package memlog
