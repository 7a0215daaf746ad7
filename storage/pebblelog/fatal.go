package pebblelog

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
)

// exit is the default of Options.Fatal. It prints one message and ends the process without any cleanup, like a crash.
// The next start recovers from that.
func exit(err error) {
	fmt.Fprintf(os.Stderr, "kcoord: %v\n", err)
	os.Exit(exitStatus)
}

const exitStatus = 70 // EX_SOFTWARE of sysexits.h

// fail ends the backend: no more records are reported as durable. Only the first cause is kept, because it leads to the
// later ones.
func (b *Backend) fail(cause error) {
	b.failOnce.Do(func() {
		err := fmt.Errorf("storage: %s: %w", b.dir, b.withAdvice(cause))
		if !isCorruption(cause) {
			err = fmt.Errorf("%w; nothing that was acknowledged is lost", err)
		}
		b.failure.Store(&err)
		b.opts.Fatal(err)
		b.wakeAll() // only reached in tests, where Fatal returns
	})
}

// wakeAll wakes all goroutines that wait for work or for a durable offset, so that they see the failure.
func (b *Backend) wakeAll() {
	if l := b.leader.Load(); l != nil {
		l.end(b.err())
	}
	b.commitQueue.wakeAll()
	b.reportQueue.wakeAll()
	b.foldQueue.wakeAll()
	b.cleanQueue.wakeAll()
	for _, s := range b.allShards() {
		s.mu.Lock()
		s.reported.Broadcast()
		s.mu.Unlock()
	}
}

// err returns the failure that has ended the backend, or nil.
func (b *Backend) err() error {
	if p := b.failure.Load(); p != nil {
		return *p
	}
	return nil
}

// withAdvice adds the operator's next step to an error.
func (b *Backend) withAdvice(cause error) error {
	const damaged = "%w: stored data is damaged: check the disk, and keep the whole data folder (--data), which may be the only copy; %s (https://github.com/kcoord/kcoord/blob/main/docs/operate/backup.md#a-damaged-disk)"
	switch {
	case errors.Is(cause, storage.ErrFormat): // this error already says what to do
		return cause
	case !isCorruption(cause):
		return fmt.Errorf("%w: %s", cause, advice(cause))
	case strings.HasSuffix(b.dir, restoringSuffix): // a restore: only its caller knows which backup is damaged
		return cause
	case b.opts.Replicated:
		return fmt.Errorf(damaged, cause, "replace this node's disk only if the quorum has a leader without it")
	default:
		return fmt.Errorf(damaged, cause, "restore a backup beside it with `kcoord backup restore`")
	}
}

// advice tells the operator how to fix a failed system call.
func advice(cause error) string {
	switch {
	case errors.Is(cause, syscall.ENOSPC), errors.Is(cause, syscall.EDQUOT):
		return "free some space there and start kcoord again"
	case errors.Is(cause, syscall.EROFS), errors.Is(cause, syscall.EACCES), errors.Is(cause, syscall.EPERM):
		return "kcoord may not write there: check the mount and the owner, then start kcoord again"
	case errors.Is(cause, syscall.EMFILE), errors.Is(cause, syscall.ENFILE):
		return "raise the limit of open files (LimitNOFILE, ulimit -n), then start kcoord again"
	default:
		return "check the disk, then start kcoord again"
	}
}

func isCorruption(cause error) bool {
	return errors.Is(cause, storage.ErrCorrupt) || pebble.IsCorruptionError(cause)
}
