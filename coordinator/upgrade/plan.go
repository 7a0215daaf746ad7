package upgrade

import (
	"context"
	"errors"

	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
)

// Progress describes how much of the work for a plan is done.
type Progress struct {
	Shards, Of int // the number of finished shards, and of all shards
	Records    int64
}

// progressEvery is the number of records between two calls of Progress.
const progressEvery = 4096

// PlanDowngrade reads the latest record of every key and returns what a downgrade would do to them. progress may be
// nil.
func (v *Versions) PlanDowngrade(ctx context.Context, to metadataversion.Target, progress func(Progress)) (*metadataversion.Plan, error) {
	compactor, err := v.compactor()
	if err != nil {
		return nil, err
	}
	if progress == nil {
		progress = func(Progress) {}
	}
	p := metadataversion.NewPlanner(v.Finalized().Target(), to)
	var records int64
	for i, s := range v.shards {
		err := latestOfKafka(compactor, s.ID, func(_ storage.Offset, r storage.Record) error {
			if records++; records%progressEvery == 0 {
				if err := ctx.Err(); err != nil {
					return err
				}
				progress(Progress{i, len(v.shards), records})
			}
			p.Visit(s.Log, s.Partition, r.Key, r.Value)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	progress(Progress{len(v.shards), len(v.shards), records})
	return p.Plan(), nil
}

// latestOfKafka is like Compactor.Latest, but skips kcoord's private records, because no release of Kafka ever reads them.
func latestOfKafka(c storage.Compactor, shard storage.ShardID, visit func(storage.Offset, storage.Record) error) error {
	unlessPrivate := func(at storage.Offset, r storage.Record) error {
		if ownership.IsPrivate(r.Key) {
			return nil
		}
		return visit(at, r)
	}
	if skipping, can := c.(storage.SkippingCompactor); can {
		return skipping.LatestExcept(shard, []byte(ownership.KeyPrefix), unlessPrivate)
	}
	return c.Latest(shard, unlessPrivate)
}

var errNoCompactor = errors.New("upgrade: this backend cannot list the latest record of each key")

func (v *Versions) compactor() (storage.Compactor, error) {
	compactor, ok := v.o.Backend.(storage.Compactor)
	if !ok {
		return nil, errNoCompactor
	}
	return compactor, nil
}
