// Package recordbatch reads and writes Kafka's record batches (message format v2). No other package does this. Brokers
// can serve the batches that this package writes. Batches from a broker are returned unchanged.
//
// # Invariant
//
// Decoding loses nothing. A Header contains all fields of a batch's first 61 bytes. A Record contains its attributes
// and headers in raw form, and distinguishes nil from empty keys and values. Encode therefore restores the same bytes.
// Filter removes records like Kafka's cleaner and copies the others unchanged.
//
// Stored data is untrusted: lengths and counts are checked before they are used, so a wrong length cannot cause a large
// allocation. Errors contain the batch's position.
//
// Decoded keys and values share the input's memory.
//
// # Old formats
//
// Clients from before Kafka 0.11 use message sets (magic 0 and 1). UpConvert and DownConvert translate between those and
// v2, with all of Kafka's codecs. In a message set, each uncompressed message stands alone. Compressed messages are the
// value of a wrapper message, which has the offset of the last of them. The inner offsets are absolute in magic 0 and
// relative in magic 1 (KIP-31). Only magic 1 has timestamps (KIP-32).
//
// A conversion decompresses one batch at a time, up to the caller's limit, and allocates nothing per record.
package recordbatch
