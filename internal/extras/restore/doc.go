// Package restore judges the events in a group's history, and finds earlier offsets there.
//
// All functions take the events of one group, oldest first. They rely on one property of the history: every change that
// moves an offset back or deletes it is an exact event. Between two events an offset only grows. So a position from before
// a time is never ahead of the true position at that time, and a consumer that starts there skips nothing.
//
// # Terms
//
//	move     the change of one partition's offset in one event; it has nothing to do with a change of the owner
//	track    all moves of one partition
//	step     the number of records that a move passes
//	go on    to commit again as the same member, or on the same connection; consumers do that, and tools do not
//	visitor  a sender that does not count as the group's consumer
//	change   one act of an operator or an application in one group, which can have several events
//	batch    the changes that one command has made in several groups
//	skip     a change that moves an offset forward
//
// # Order
//
// The log gives the order of events (history.InOrder), so an undo finds the latest change whatever the clock did. Only times
// can order samples, or the events of different groups or owners. A Clock knows where the log contradicts these times.
//
// # Hindsight
//
// A tool resets offsets with the same request with which a consumer commits. So the state machine only records unusual
// commits (see history.Habit), and Judge decides later what they were. By then a consumer has usually gone on, and a tool
// has come once. The first line that applies decides:
//
//	the commit                                                       kind                  standing
//	reaches an empty group that normally has members                 Reset                 fact
//	goes back a little, and the consumer makes up for it             Rewind                ordinary
//	goes back                                                        Reset or Rewind       fact
//	has a tool's client id, and follows a consumer's commits         Reset                 fact, unless a member sent it
//	passes a log start that kcoord saw at that time                  Jump                  fact
//	passes the present log start with a large step                   Jump                  suspicion
//	is a member's, and unusual                                       Jump or SingleCommit  ordinary
//	goes much further than usual, or is its sender's only one        Jump or SingleCommit  ordinary or suspicion
//	any other                                                        no event
//
// Only facts become Mistakes, and thus findings. A change that an operator has confirmed is not a Mistake, but an undo still
// finds it.
//
// Undo reverses the latest change only if the operator cannot mean another change: see history.Doubt.
//
// # Groups that an undo of many groups may miss
//
// The plan names a group as possibly missing if:
//
//   - its change came shortly before or after the batch;
//   - its history has a gap;
//   - it has lost the offsets of a topic that kcoord's account may not describe;
//   - the broker owns it, and watch.enable is false;
//   - the broker owns it, it has no members, and its consumers have committed during or after another tool's reset. That reset can
//     look like their own progress.
//
// # Limits of plans
//
// A clock that has gone back affects a plan that selects by time, a plan for many groups, and a plan for a group that has changed its
// owner. kcoord cannot rule out that a Streams application has lost its internal topics before the latest start or election.
package restore
