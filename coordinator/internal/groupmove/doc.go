// Package groupmove moves running groups between the broker and kcoord. Package owners logs each phase before it runs,
// and repeats it after a crash or a failover.
//
// # A take
//
// The group's records are read from the broker's __consumer_offsets and checked, while the broker still serves it. Then:
//
//	copy     requests wait   read the rest of the log, check again, and store members and offsets in one step
//	release  kcoord serves   remove the members at the broker, so that it accepts the mirror's commits
//	undo     requests wait   delete the stored copy; the broker goes on
//
// The broker is unchanged until kcoord serves the group. So any failure in the first phase can undo the take, even if
// the broker is down. No response of the broker reaches a client once that phase is logged. So the log has all commits
// that a client knows of, and the members cannot know a later generation than the one that was read.
//
// # A give-back
//
//	drain    kcoord serves   the members give up their partitions, and transactions end
//	flush    requests wait   make the broker's offsets equal to kcoord's, and read them back
//	delete   requests wait   delete the group's records; the broker serves it afterwards
//
// The first two phases have time limits, after which kcoord keeps the group. The last one does not need the broker.
package groupmove
