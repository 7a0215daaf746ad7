package restored

import (
	"context"
	"errors"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
)

// quarantined is the phase of a restored group or transactional id whose records cannot be read. Requests for it are held back,
// as in the phase ownership.Restored. But it does not count toward the limit on how many of them are compared with the brokers at
// once.
const quarantined ownership.Phase = "restored-quarantined"

// The pauses between two attempts to read a quarantined record grow, because the attempts rarely succeed. Usually only a newer
// release can read the record. While kcoord runs, the quarantine ends only if the record is removed, for example because its
// transaction is aborted.
const firstPause, maxPause = time.Second, time.Minute

// awaitReadable waits until the records of a quarantined group or transactional id can be read.
func (c *Comparer) awaitReadable(ctx context.Context, name entity.Name, isResumed bool) error {
	err := errUnreadable
	if isResumed {
		err = c.read(name)
	}
	if errors.Is(err, errUnreadable) {
		c.audit(zerolog.WarnLevel, name).Msg("a restored " + name.Kind.String() + " is in quarantine, and is compared with the broker when its records can be read")
	}
	backoff := wait.Backoff{Pause: firstPause, Max: maxPause}
	for errors.Is(err, errUnreadable) {
		if err = backoff.Sleep(ctx); err == nil {
			err = c.read(name)
		}
	}
	if err == nil && name.Kind == entity.Group { // remove the group's restored members, which were unreadable at the first start
		_, err = c.Group(ownership.Restore{Name: name})
	}
	if err == nil {
		c.audit(zerolog.InfoLevel, name).Msg("a restored " + name.Kind.String() + " has left the quarantine, and is now compared with the broker")
	}
	return err
}

// read tries to read a group or transactional id. It returns errUnreadable if the records are quarantined.
func (c *Comparer) read(name entity.Name) (err error) {
	if name.Kind == entity.Txn {
		_, err = c.readTxn(name)
	} else {
		_, err = c.readGroup(name)
	}
	return err
}
