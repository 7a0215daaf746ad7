// Package legacy translates the requests that Kafka 4 removed (KIP-896) into versions that it serves, and translates
// the responses back. Package recordbatch converts the records in them. OffsetCommit and OffsetFetch are not here,
// because the coordinator answers all their versions.
//
// A translation may need several requests to the broker. They use the client's own connection, so the broker's quotas
// apply to the client. The client's next request waits meanwhile, as it does in Kafka.
//
// # Cache
//
// A broker sends a whole batch even if the client's limit allows only a part of it. The connection's Cache keeps the
// rest for the next requests. Before each use, a probe on the client's connection checks the right to read, the topic id,
// the start of the log, and the end of the batch's leader epoch. So the cache has no effect after a revoked right, a
// recreated topic, deleted records or a truncation. The probe also gets the current high watermark.
//
// # Memory
//
// Old requests and their responses cannot be streamed: a frame starts with its length, which is known only after the
// conversion. memory.go limits what all translations hold together. A translation waits for memory only while it has
// reserved none, so translations cannot deadlock. A Fetch reserves nothing while the broker waits for records.
//
// A response keeps its memory until the client has read it. Fetch responses get smaller as more of them are in flight,
// so stalled consumers leave room for others. Only large messages can still fill the memory, because they cannot be
// split. Then a waiting translation closes the connections of the slowest clients.
//
// # Differences from Kafka 3.9
//
//   - A message that exceeds the consumer's limit is truncated (Fetch 0-2), so that the consumer reports an error or raises
//     its limit. With Kafka 3.9 it waits forever. A compressed batch that exceeds the limit is split.
//   - Transaction markers never stall a consumer or cause duplicates.
//   - ListOffsets 0 returns at most two offsets: that of the requested time, and the start of the log. A search by time
//     may skip messages of format 0 that follow records with timestamps.
//   - OffsetCommit 0 shares the offsets of the other versions. It names no member, so it is refused while the group has
//     members. The commit time of OffsetCommit 1 is ignored if it is 0, negative or in the future.
package legacy
