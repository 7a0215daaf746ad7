// Package classic implements Kafka's classic group protocol: JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
//
// A [Group] contains the members of one group with their sessions, parked requests and timers. All of this is soft
// state. Only the latest generation is written, as a record that [Load] reads back. After a restart the members get new
// sessions, and a rebalance that was running starts again when they rejoin.
//
// A Group does not know the state machine that owns it. Each call gets a [Step] with the time, the settings, the timers
// and the output. A nil Group stands for a group that does not exist.
//
// When a group migrates, [Group.Roster] passes its members on, and [Adopt] takes them over.
//
// # Differences from Kafka
//
// docs/reference/differences.md lists those that applications notice. These are intended too:
//
//   - The member with the lowest id becomes the new leader. Kafka chooses a random one.
//   - The retention check keeps an empty group that has just given out a member id, because the member is about to join.
//   - A static member that replaces one that has not synced yet syncs in its place, without another rebalance.
//   - A replaced static member's new subscription counts at once, so the result is the same with and without a restart.
//   - A static member that restarts with another client id or host is described as the new client. Kafka describes the old one.
//   - After a load, a new member that lacks the group's protocol causes a rebalance, and is accepted if all members share another
//     one. Kafka answers INCONSISTENT_GROUP_PROTOCOL.
//   - A parked JoinGroup or SyncGroup is answered if its member repeats it or leaves. Kafka never answers it.
//   - Only members that join during the initial delay extend it.
//   - If JoinGroup names a protocol twice, the first entry counts. Kafka's rebalance never ends.
//   - After a load, a static member with a wrong protocol fences its earlier instance before it is refused itself.
//   - A group id that no record can hold gets INVALID_GROUP_ID, instead of UNKNOWN_SERVER_ERROR.
package classic
