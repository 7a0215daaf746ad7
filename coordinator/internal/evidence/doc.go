// Package evidence compares a logged transaction with the state of its producer at the brokers. It finds out whether the
// log lacks transactions, and which partitions may get which marker.
//
// A marker ends the transaction that is open in a partition, whichever one that is. If the log is complete, it is the
// logged transaction. After a restore it may be a later one. So a logged commit goes only to partitions that provably
// hold its records, and an abort goes to no partition that may hold them. Other partitions are in doubt: they get no
// marker, and an operator decides.
//
// Epochs are proof. Timestamps come from other clocks, so they can only raise doubt.
package evidence
