// Package client lets applications use kcoord together with franz-go. It offers what Kafka's protocol cannot do safely.
//
// An application can read, process and write records exactly once. For this, it writes its records in a transaction,
// and commits the offsets of the records that it has read in the same transaction. If the commit does not name the
// group member that read the records, an instance that has lost its partitions can still commit (KIP-447). Kafka's
// protocol allows that. SendOffsets does not: it needs a ConsumerGroupMetadata. Only MetadataOf returns one, and only
// for a live member:
//
//	fetches := consumer.PollFetches(ctx)
//	member, err := client.MetadataOf(consumer) // before the next rebalance
//	…
//	err = producer.BeginTransaction()
//	producer.Produce(ctx, …)                   // franz-go ends a transaction only if it has records
//	err = transactions.SendOffsets(ctx, producer, member, offsets)
//	err = producer.EndTransaction(ctx, kgo.TransactionEndTry(err == nil))
//
// Dial connects to the admin API, with TLS and a token if necessary. The broker's ACLs do not apply to SendOffsets, so
// it needs the role write. That role allows all changes: give it only to applications that you trust like an operator.
package client
