// Package metadataversion describes Kafka's metadata versions as far as coordinators depend on them: which records each
// version writes to __consumer_offsets and __transaction_state, which records each release can read, and what a
// downgrade to a version therefore loses. The package does no I/O. Callers pass records as bytes.
//
// [Plan.Refusal] decides whether a downgrade needs force.
//
// # Invariant
//
// A plan lists exactly the losses that the downgrade causes. So [Planner.Visit] calls [Rewriter.Rewrite], as the
// downgrade itself does. It discards the new bytes and counts the losses.
//
// table.go lists the record changes of each version. The package applies these changes in order to find the record
// versions to write ([Writes]), the records that a release can read ([ReaderOf]), and backward compatibility
// ([Version.IsBackwardCompatible]). writes.go and rewrite.go also name some versions directly.
//
// # Releases before and after KIP-915
//
// Since KIP-915 Kafka skips unknown record types, ignores unknown tagged fields, and reads the flexible versions of the
// three oldest record types. KIP-915 is part of Kafka 3.5 and of the patch releases 3.0.3, 3.1.3, 3.2.4, 3.3.3 and
// 3.4.1. An older release cannot load a partition that contains such records: it logs an error and serves the partition
// as if it were empty. A [Target] is therefore a version plus the release that will read the records.
//
// Fields that a release may safely ignore stay in the records; a plan counts them as ignored. Fields that are needed
// for correct results, such as a transaction's next producer id, are removed and counted as lost. If they stayed, they
// would become outdated, and Kafka would use the outdated values after the next upgrade. For the same reason, groups
// with record types that the target does not know are deleted.
//
// Kafka 4 writes all fields that it knows. kcoord writes a field only if the finalized version has reached the release that
// added the field. The tagged fields of consumer groups are an exception to this rule, and Kafka 4.0 ignores them. An offset
// with an expiry time always uses version 1 of its value, because no other version has this field.
package metadataversion
