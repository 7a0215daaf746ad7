// Package recordbin is the runtime of the generated record codecs in packages groupmeta and txnlog. It reads and writes
// Kafka's primitive types and unknown tagged fields, and it writes Kafka's JSON.
//
// # Invariant
//
// A [Reader] accepts any input. It never panics, and it allocates at most a small multiple of the remaining input's
// size (see [Reader.ArrayLen]). Either all values that it returns come from the input, or [Reader.Err] reports the
// position and the cause of an error. The Reader keeps the first error, and all later calls return zero values.
// Generated code therefore checks the error once at the end. Only loops over element counts stop at the first error.
//
// The Reader accepts exactly what Apache Kafka 4.4 accepts. This includes over-long varints, bytes after the end, wrong
// sizes of known tagged fields, and malformed UTF-8, which becomes U+FFFD (see [JavaString]). Otherwise kcoord would
// have to quarantine groups that Kafka can read. Returned strings are always valid UTF-8.
//
// A strict Reader is used for record versions that are newer than the schema. It also requires correct sizes and no
// remaining bytes, so that a different layout is not decoded by accident.
package recordbin
