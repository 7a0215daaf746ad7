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
// docs/differences.md lists the differences from Kafka, with the reasons.
package classic
