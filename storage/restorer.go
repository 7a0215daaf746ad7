package storage

// Restorer is implemented by backends that can be restored from a backup while they are closed. After a restore the
// logs end earlier than before, and offsets are used again.
type Restorer interface {
	// Restored reports whether the store was restored since the last call of ForgetRestore.
	Restored() (bool, error)
	// ForgetRestore makes Restored return false again. Call it once the caller has reacted to the restore, and all resulting
	// changes are durable.
	ForgetRestore() error
}
