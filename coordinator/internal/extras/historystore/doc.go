// Package historystore samples the progress of groups, reads the history, and keeps it within its limits.
//
// The state machines write each exact event as one record, and never read it. A Keeper does everything else. One goroutine
// takes samples (snapshots of a group's offsets), and another one cleans up the stored records (see Walks below). Both pause
// in proportion to their work. They write through history.Put, so each change of a name's history is atomic: after a crash
// it has happened completely, or not at all.
//
// # Terms
//
//	name    a group, a transactional id, or another owner of records (see topicKind and dismissalKind)
//	entry   an exact event or a sample
//	chunk   one record with many entries of a name; to pack events is to move them from their own records into chunks
//	thin    to delete old samples, so that the others are further apart
//	share   the most that one name may take on disk
//	trim    to drop entries that have not expired, until a name fits into its share
//	major   an event that a restore must not miss, such as a reset; the others are minor
//
// # Samples
//
// The keeper periodically finds the groups whose offsets have changed, and appends a sample to each group's record of recent
// samples. A full record moves to the older samples. A sample has all partitions of its group. Its time is read together
// with the offsets, under the shard's lock, so it is never earlier than their commits.
//
// # Samples of logs
//
// The first shard has the starts and ends of each topic that groups read. They are samples of a name of a third kind, so all groups
// share them. Walks thin, trim and expire them like other samples, also in a release that does not know this kind.
//
// # Walks
//
// A walk reads the headers of all records, and rewrites the names that need it: it packs events into chunks, thins
// samples, and deletes expired entries. The keeper stores no totals. The first walk after a start measures the history,
// and the keeper adds what is written afterwards. A walk runs every few hours, and when the history has grown much. If
// the history is too large, a second pass trims each name to its share: see shares.
//
// # Wrong dates
//
// Entries keep the date with which they were written. Package calendar says when they are certainly old enough to expire or
// to be thinned. A sample can thus sort after a reset that has outdated it. Restore plans check for that: see restore.Clock.
// Jumps of the clock and long stops do not count towards the retention time, so entries can stay up to twice as long.
//
// # Records that belong to no group
//
// The first shard also has the times during which the history was off, and the internal topics of Streams applications.
// Restore plans need both. Walks do not read or count these records.
//
// # What is never lost alone
//
// A restore takes the last known position before a time. If a reset were missing but an older position were not, the
// restore could skip records. So whenever a major event is dropped or left out of a read, so are all older positions of
// its name. Events that only move offsets forward are minor, unless they seem to come from a tool.
package historystore
