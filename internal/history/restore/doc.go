// Package restore judges the events in a group's history, and finds earlier offsets there.
//
// All functions take the events of one group, oldest first. They rely on one property of the history: every change that
// moves an offset back or deletes it is an exact event. Between two events an offset only grows. So a position from before
// a time is never ahead of the true position at that time, and a consumer that starts there skips nothing.
//
// # Hindsight
//
// A tool resets offsets with the same request with which a consumer commits. So the state machine only records unusual
// commits (see history.Habit), and Judge decides later what they were. By then a consumer has usually gone on, and a tool
// has come once. The first line that applies decides:
//
//	the sender                                           the commit                                 the result
//	has a tool's client id, and commits only a few times any                                        Reset
//	has never gone on in any partition                   follows those of members, or goes back     Reset
//	                                                     jumps over the start of the log            Jump
//	                                                     goes further than usual                    Reset, likely
//	                                                     goes on from a reset                       no event
//	                                                     any other                                  SingleCommit, possible
//	is a consumer                                        goes back                                  Rewind
//	                                                     jumps over the start of the log            Jump
//	                                                     goes much further than before and after    Jump, doubtful
//	                                                     is the only one of its process             SingleCommit, possible
//	                                                     any other                                  no event
//
// Undo reverses the latest change only if no other one can be meant: see history.Doubt.
package restore
