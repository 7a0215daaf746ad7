package rollback

import (
	"cmp"
	"errors"

	mv "github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// WorstReplica chooses the replica of a partition to replay. It prefers a replica with a record that the older release cannot
// load, and otherwise returns the argument recent. Replicas differ because each broker compacts its own copy, and any replica can
// become the leader. The error comes from the first unreadable replica in others; the result is valid even then.
func WorstReplica[R any](s *Survey, log mv.Log, recent R, others []R, read func(R, func(*recordbatch.Scanned) error) error) (_ R, unread error) {
	check := func(b *recordbatch.Scanned) error { return s.checkLoad(log, b) }
	for _, other := range others {
		switch err := read(other, check); {
		case !errors.Is(err, errStopsLoad):
			unread = cmp.Or(unread, err)
		case read(recent, check) == nil:
			return other, unread
		default: // the replica recent cannot be loaded either, so replaying it will report the problem
			return recent, unread
		}
	}
	return recent, unread
}

var errStopsLoad = errors.New("a record stops the load")

// checkLoad returns errStopsLoad if the release cannot load a batch.
func (s *Survey) checkLoad(log mv.Log, b *recordbatch.Scanned) error {
	for r := range b.All {
		if b.Attributes&recordbatch.Control == 0 && stopsLoad(s.judge.outcome(log, b.Frame(), r)) {
			return errStopsLoad
		}
	}
	return nil
}
