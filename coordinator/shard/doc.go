// Package shard runs one state machine. It makes the machine's decisions durable, and sends replies only after that.
//
// # The gate
//
// A step is one call of Handle, Fire or Loaded. The shard applies the step's records immediately, so that the next step
// sees them, and appends them to the log. The replies and effects of the step are gated until all records that the log
// has at the end of the step are durable. This also holds for steps without records, because they may have seen records
// that are not durable yet. So a reply never depends on anything that a crash could undo.
//
// Only the reply of DoLazily bypasses this wait, and it never leaves the node. The records of such a step are lazy: they start
// no sync of their own. Every other reply or effect still waits for them, and starts the sync at once.
//
// In a quorum, another node may have become the leader, so the machine's state may be stale. A step with records needs
// no check, because only the leader can make them durable. After a step without records, the shard checks the lease
// (Log.Current). The check comes after the step, because the process may be paused at any time. Without a lease, the
// replies and effects are also gated until the quorum confirms its leader (Log.Confirm). Records of earlier steps cannot
// replace the confirmation: the other nodes may have accepted them long ago.
//
// # Locking
//
// The caller runs the step and holds the shard's lock. A goroutine for each shard would add two goroutine switches to every
// request. The functions that receive replies are called after the lock is released. They may call the shard again, but
// must not block.
//
// # Loading
//
// An entity is read without the lock. Other entities are served meanwhile, and only requests for the same entity wait.
// The machine uses the entity only after all of its records were applied.
//
// When a shard opens, it loads the entities that must be in memory: groups with members or pending offsets, and open
// transactions. Only requests about the whole shard wait for all of them. For a while after the shard has opened, loading
// a group also loads its recently written neighbours in key order: see read_ahead.go.
//
// The log reports durable records through a callback. The callback never waits for the lock. It only stores its report.
// Whoever holds the lock handles the report before releasing the lock. The callbacks of all shards share a goroutine,
// so one busy shard must not delay the replies of others.
//
// # Owners
//
// Offer asks the machine who owns an entity, and keeps the lock until the request is handled. A request that must wait
// leaves no trace in the shard: its caller offers it again. Private records are loaded after Kafka's.
//
// # Failure
//
// After a failed append it is unknown whether the records were written, so the shard does not roll back. It drops the
// machine and ends all pending requests with ErrFailed. The next request opens the shard again from the log, as after a
// crash. After storage.ErrDeposed the shard stays closed.
//
// A panic may leave a step half applied, and the caller may recover from panics. So each method that takes the lock
// defers panics.Exit, which ends the process before the lock is released.
package shard
