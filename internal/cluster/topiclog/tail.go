package topiclog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
)

// requestTimeout limits each request of Tail. The wait for a quota does not count.
const requestTimeout = 10 * time.Second

// Position is the offset after a batch, with the batch's leader epoch. The epoch is -1 if it is unknown.
type Position struct {
	Offset int64
	Epoch  int32
}

// Part is one partition in a call of Tail.
type Part struct {
	Partition int32
	From      int64
	// Verify is the furthest position that the caller has read from an earlier leader, or zero. Tail checks that the current
	// leader has the records before it.
	Verify Position

	// Tail sets the other fields.
	Batches    []byte // the fetched batches; they begin after From if the log starts later
	Start, End int64  // the log start offset, and the high watermark
	// IsTruncated means that the leader lacks some records that the caller has read: all from the offset End on, and maybe
	// earlier ones. The result then contains no batches.
	IsTruncated bool
	// IsExhausted means that the leader has sent no batch, although the read position is below End and the response had room for
	// a batch. That can happen with Redpanda, which hides some batches.
	IsExhausted bool
	Err         error

	leaderEpoch int32 // only the leader of this epoch may answer; -1: any
}

var errOldLeader = errors.New("its leader epoch is lower than before: check that upstream names the right brokers, and that they have their latest data; " +
	"if you have replaced the cluster, keep this data folder, and watch the new cluster with another one")

// Tail reads the next batches of partitions that have the same leader. The response has a size limit, so the later entries of
// parts may get no batches. Tail waits if the broker throttles it, but does not wait for new records. After an error, open the
// topic again.
func (t Topic) Tail(ctx context.Context, s cluster.Sender, parts []*Part) {
	leader := cluster.Broker(s, t.leaders[parts[0].Partition].Node).WithTimeout(requestTimeout)
	for _, p := range parts {
		p.leaderEpoch = t.leaders[p.Partition].Epoch
	}
	elected := filter(parts, func(p *Part) bool { return p.Verify.Offset > 0 && p.Verify.Epoch >= 0 })
	t.verify(ctx, leader, elected)
	for _, p := range elected {
		if p.Err == nil && p.leaderEpoch < p.Verify.Epoch {
			p.Err, p.IsTruncated = errOldLeader, false
		}
	}
	t.read(ctx, leader, newPacer(), filter(parts, func(p *Part) bool { return p.Err == nil && !p.IsTruncated }))
	hasRoom := true // true until a part has batches, because the first batch of a response may exceed the size limit
	for _, p := range parts {
		hasRoom = hasRoom && len(p.Batches) == 0
		p.IsExhausted = hasRoom && p.Err == nil && !p.IsTruncated && max(p.From, p.Start) < p.End
		if p.Err != nil {
			p.Err = explain(t.name, fmt.Errorf("partition %d: %w", p.Partition, p.Err))
		}
	}
}
