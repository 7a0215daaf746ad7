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

// quarantined is the phase of a restored group or transactional id whose records cannot be read. Like ownership.Restored, it
// holds the requests. But it does not count toward the limit of concurrent comparisons.
const quarantined ownership.Phase = "restored-quarantined"

// A quarantine usually ends with a start of a newer release. While kcoord runs, it ends only if the record is removed, for
// example because its transaction is aborted. So the pauses between two reads grow.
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
	if err == nil && name.Kind == entity.Group { // the start after the restore could not see its members
		_, err = c.Group(ownership.Restore{Name: name})
	}
	if err == nil {
		c.audit(zerolog.InfoLevel, name).Msg("a restored " + name.Kind.String() + " has left the quarantine, and is now compared with the broker")
	}
	return err
}

// read returns errUnreadable for a name in quarantine.
func (c *Comparer) read(name entity.Name) (err error) {
	if name.Kind == entity.Txn {
		_, err = c.readTxn(name)
	} else {
		_, err = c.readGroup(name)
	}
	return err
}
