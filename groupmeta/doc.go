// Package groupmeta encodes and decodes the records of __consumer_offsets in Kafka's own format. It supports every key
// and every version of every value that Apache Kafka 4.4 has.
//
// # Invariant
//
// A decoded record, encoded again in the same version, has the bytes that Kafka would write for it, and these bytes
// decode to an equal value. A record that Kafka wrote therefore comes back byte for byte, even if a later Kafka added
// tagged fields: unknown fields are kept in UnknownTags (KIP-915).
//
// Callers must know three things:
//
//   - Stored records may differ from what Kafka would write. Trailing bytes, explicit defaults, over-long varints and
//     malformed UTF-8 are accepted and then normalised (see below). Keep and compare the stored bytes,
//     especially those of keys. Do not replace them by decoding and encoding.
//   - A value does not contain its version: Decode returns the version, and AppendTo takes it. An unknown version is
//     decoded with the highest known layout if that layout explains every byte. It is encoded again under its own number.
//   - Encoding in a lower version drops the fields that Kafka marks as ignorable. It fails if other fields or unknown
//     tagged fields would be lost. Package metadataversion uses this rule to plan downgrades.
//
// internal/codec/recordgen generates the structs, their codecs and their JSON from records.schema. Create values with the New
// functions, because Go's zero value is not always Kafka's default (OffsetCommitValue.LeaderEpoch is -1).
//
// # Unusual records
//
// Like Kafka, the decoders ignore trailing bytes, a wrong size of a known tagged field, and the bits of a varint above the
// 32nd. Of repeated known tagged fields, the last one counts. Malformed UTF-8 becomes U+FFFD, and any negative length of a
// nullable field means null. A null value is a tombstone. An empty value, null in a required field, and a length beyond
// the end are errors.
//
// Unlike Kafka, they can write unknown tagged fields again that are out of order or repeated, and they check a count before
// they allocate. Type 0 gets no new versions, so a value version above 0 is an error there.
package groupmeta
