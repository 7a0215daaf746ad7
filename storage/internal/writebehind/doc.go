// Package writebehind lets pebble open on a disk that accepts no writes, so that its data can be read.
//
// Pebble writes a table, a MANIFEST and a WAL before it serves a read. FS queues these changes, and returns at once. One
// goroutine carries them out in their order, including the syncs. So the disk always has a state that a crash could have left,
// and the process may end at any time. New tables are read from memory until they are on the disk.
//
// # Durability
//
// A sync through FS is only queued, so it makes nothing durable yet. The caller must call Wait before it acknowledges a write. It
// must also sync the previous process's files, because pebble shows their content without having made it durable.
//
// # When queueing ends
//
// Once the queue is empty and no longer needed, FS passes all calls straight to the disk. Until then it supports only the calls
// with which pebble opens, writes, flushes and compacts. Call End before a checkpoint.
package writebehind
