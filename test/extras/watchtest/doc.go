// Package watchtest checks the history of the groups that real brokers own, with kcoord watch and kcoord serve. The tests
// use kcoord's commands, as an operator does. One test compares the lag and the findings of watched, polled, unwatched
// and owned groups in all views.
//
// The tag kafka covers real clients, crashes of kcoord, and the promise that a watch only reads. The tag full adds several
// brokers, compaction, rights, older brokers, streams groups and quorums.
package watchtest
