// Package assignor computes the target assignments of consumer groups, as Kafka's assignors uniform and range do.
//
// The assignors are pure functions. They never change their input, and their result does not depend on the order of
// members, topics or map entries. Where Kafka follows the order of a Java hash table, they follow the order of ids.
//
// Members with equal subscriptions form a cohort. The work grows with the number of partitions, the number of members
// and the length of the cohorts' subscriptions, but not with members × topics.
package assignor
