// Package pebblecheck finds damage in the files of a closed pebble database.
//
// Pebble takes most bad records in its MANIFEST or its newest WAL for the end of the file, and does not notice a missing
// WAL. It then opens an older state, and deletes the newer files. So Check runs before pebble opens a database.
//
// # Damage or a torn tail
//
// After a power failure, each sector that was not synced has either its old or its new content. The old content is zeros,
// or a part of an earlier WAL, because pebble recycles these files. So valid data after a bad chunk proves nothing. Check
// reports damage only if a crash cannot explain it:
//
//   - Pebble syncs each record of the MANIFEST before it writes the next one. So only the last record can be torn.
//   - Pebble deletes files only after the MANIFEST is synced. So all tables and WALs that the readable records need must
//     exist. If they do, the loss of the last record is harmless.
//   - Pebble ends a WAL with a trailer, and syncs it, before it creates the next one. So only the newest WAL can be torn.
//   - The sequence numbers of the batches have no gaps, from the MANIFEST through all WALs.
//   - Each chunk of a WAL has a sync offset. The bytes before that offset cannot be torn.
//   - A small file records how far the newest WAL was synced. It is written after the sync, so its value can only be too
//     low. Pebble never uses a WAL's number again, so the value stays true even if a release that ignores the file runs.
//
// WrapWAL and NoteWAL add evidence while the database is open. Check also accepts databases without this evidence,
// and an unmodified pebble can read databases that have it.
//
// # Limits
//
// The file with the synced end is never synced itself, so after a power failure it can be as old as the kernel's dirty
// pages. Beyond that end, Check misses damage in the last synced write, and damage that reaches to the end of the WAL, such
// as a truncation. Without WrapWAL, it can miss damage in the last few writes.
//
// In the first WAL of a database, a zeroed sector also looks like a torn tail. So the caller must make pebble switch to
// a new WAL before it writes any data.
//
// Check reads no tables, because a start must be fast. Pebble verifies each block of a table when it reads the block.
package pebblecheck
