// Package quorum replicates a raftlog.Store with go.etcd.io/raft, and changes its voters as Kafka's KIP-853 does.
//
// # The path of an entry
//
// Raft has no goroutine of its own. A goroutine with a proposal, a message or a timeout locks Replica.mu, steps raft and
// calls advance, which sends raft's messages and queues its writes. Unexported methods require that lock, unless they
// lock it themselves or use the disk or the network. appendLoop syncs entries and votes. applyLoop applies committed
// entries, which releases the leader's replies. The leader's sync runs in parallel with those of the followers. An
// entry costs one message to each follower and one back.
//
// # Terms
//
//   - Options.Lead is called only after the term's first entry is applied, so the leader has all acknowledged records.
//   - The backend of a term is deposed before this node sends any message of a later term. It is never used again.
//   - A proposal is appended exactly once in its term, or the term ends.
//   - A leader resigns when it hears no majority. It waits longer if recent responses were slow.
//   - A follower campaigns when it hears no leader. It waits longer if recent messages were late, and the leader is still connected.
//
// # The lease
//
// A leader may answer without writing only while no other leader can exist. Each heartbeat has a stamp from the leader's
// monotonic clock. The follower returns the stamp with a promise: the time for which it neither votes nor campaigns.
// Each response is valid until its stamp plus 90 % of its promise. The lease lasts while a majority has valid
// responses.
//
//   - The follower chooses the length of its promise, so nodes may have different timeouts.
//   - The stamp is older than the promise, so delays and SIGSTOP only shorten the lease.
//   - A node casts no vote until maxPromise has passed since its start.
//   - Voters ignore their promises only in a handover. The leader resigns before it asks for one.
//   - The lease is computed again when the voters change.
//
// The wall clock plays no part. The monotonic clock must keep running, which is not true for a suspended machine. Such a
// leader can answer stale reads for the rest of its lease after it resumes. It still cannot commit.
//
// # Fitness
//
// One comparison, fitness.defectBeside, decides whether a leader hands over, and to which voter. It looks at disks, wall
// clocks and brokers. Followers report the first two in their responses, and [Replica.SetReach] supplies the third.
//
//   - Only a difference counts, so a leader stays if all nodes have its defect, and never resigns without a successor.
//   - Nodes notice a shared fault at different times, so a difference must last for the defect's patience.
//   - Handovers that do not help end in a growing pause: see streak.go.
//   - A fact that a node does not report is no advantage.
//   - An unfit node keeps its vote, and may win an election. With a wrong clock it campaigns late, and gets no transfer.
//
// # Members
//
// A raft id is a hash of the node id and the directory id, so a new disk cannot vote a second time. In a static quorum it
// derives from the node id alone. Observers are raft's learners. Each change carries the whole roster, and only one is
// pending at a time. The roster also says which members are gone: see attendance.go.
//
// Voters change through a joint configuration, which needs majorities of both the old and the new voters. Kafka needs
// only the new ones. A leader that is being removed appends no more records. Otherwise its log could be the longest,
// and it would refuse a vote that its successor may need. A request returns only when a majority has stored a commit
// index that covers its change. If the leader dies before that, the next election may still need a majority of the old
// voters. Without a leader, nodes learn from pre-votes that a change is committed.
//
// Before a change, the leader holds a roll call. A new voter must store a new entry, and so must a majority of the voters
// that remain after a removal.
//
// # Empty folders
//
// A folder that was formatted to begin a quorum cannot know whether that quorum exists already. So a sole voter asks the
// bootstrap addresses before it leads. Several first voters elect no empty log if a node with their cluster id has a log.
// They wait foundersTimeout for each other, or without a limit if Options.Joins is set.
//
// [Discover] decides without a timeout. One node asks all others, and makes them the first voters only if all are empty.
// They were formatted without voters, and do not know this list. But they vote for its author, and then get its snapshot.
// So a majority has the list before anything is committed.
//
// A second quorum can still begin while the first one is unreachable. The two have different origins, and refuse each
// other. A node stops if the other quorum is both older and larger: it has more voters, or a longer log than this sole
// voter. Neither a wrong clock nor growth alone can thus stop the first quorum.
//
// # Lost entries
//
// Raft assumes that a node keeps the entries that it has acknowledged. A folder from a backup breaks this rule, and so
// does an empty folder with the old raft id. A node notices the loss in two ways. Each heartbeat names the last entry that
// the node has acknowledged in the term. Each new connection names the node's floor: an index that the node once had on
// disk. The leader updates the floors every floorInterval. After a loss, the node recovers until it has caught up with
// a leader, also across restarts. Meanwhile its vote counts only if all voters agree, even its vote for itself.
//
// This is a safety net with gaps. A loss stays unnoticed if no reachable node knows of the lost entries, and a node cannot
// recall the votes that it has lost. Only a new directory id is always safe.
//
// # Truncation and snapshots
//
// All nodes truncate the entries that every member has, and keep up to Options.RetainBytes for members that lag. The
// remaining entries are also in memory. A member that needs older ones gets a snapshot on a separate connection. It
// stages the snapshot on disk first, so raft sees only complete snapshots.
package quorum
