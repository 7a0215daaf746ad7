// Package lag computes the lag of all groups, and shares the result between its readers.
//
// A computation reads the offsets of all groups, and then asks the brokers for the ends of their partitions. So the
// lag may be slightly too high, but a commit during the computation neither hides it nor seems to be beyond the end. A
// failed shard or broker removes only its own part, and the Snapshot says that it is incomplete.
//
// Lost records and other severe findings need a second read of the group: see Rereader.
//
// Only records that wait count. Deleted ones count as lost, and a topic that the group has left has no lag. Records in
// partitions that no member has also count as unassigned: see role. A partition whose lag is unknown is counted,
// and never makes a group's age 0.
//
// Rules leave out topics, and mark groups as ignored. Such a group has a lag, but never makes a Snapshot incomplete. A group's own
// time only affects its diagnosis: the facts are gathered from diagnosis.Late on.
//
// The lag in seconds comes from package timeline. Trends, stalls and the arrivals of records come from a comparison with
// the previous computation, so they are only known while readers keep asking. For findings, a timestamp counts only if it agrees with
// the record's arrival.
//
// A Snapshot also has the facts for package diagnosis. An Investigator adds those that only a few groups need, such as
// their history.
//
// Only a reader starts a computation, and one runs at a time. With few groups, each reader gets a result that is newer
// than its call. With many, a result is used for nine times as long as it took, so computing takes about a tenth
// of a core at most. Only Cache.Fresh ignores this limit.
package lag
