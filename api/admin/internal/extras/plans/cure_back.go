package plans

import (
	"cmp"
	"context"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
)

// wayBack says how far a cure moves an offset that an auto-commit may have written. kcoord cannot see when the application began to
// read the refused records. So the offset goes back to the time that the operator names, or else to the start of the log.
type wayBack struct {
	// atStart has the offsets from the time at which the application started, as far as the history knows them.
	atStart map[entity.TopicPartition]int64
	// stored has the offsets that a release up to 0.8.0 has kept. If isEnough is true, that release has found no earlier auto-commit.
	stored   map[entity.TopicPartition]membercheck.EarlierOffset
	isEnough bool
}

// readWayBack reads the history, if a time is known. starts has the offsets for the partitions that had none at that time.
func (pl *Planner) readWayBack(ctx context.Context, req *Cure, g *refusedGroup, inputs map[string][16]byte, starts map[entity.TopicPartition]int64) (*wayBack, error) {
	back := &wayBack{atStart: map[entity.TopicPartition]int64{}, stored: g.Record.EarlierOffsets()}
	var named int64
	if req.Start == ToTime {
		named = req.Time
	}
	back.isEnough = named == 0 && g.Record.Since == 0 && !g.Record.IsPreceded
	started := cmp.Or(named, g.Record.Began)
	if started == 0 {
		return back, nil
	}
	events, err := pl.Inspector.Node().GroupHistory(ctx, req.Group, history.Query{})
	for tp, then := range restore.At(events, time.UnixMilli(started), nil).Targets {
		stored, isStored := back.stored[tp]
		switch {
		case then.IsStart:
			back.atStart[tp] = starts[tp]
		case restore.IsOtherTopic(then.TopicID, inputs[tp.Topic]):
		case named != 0 || !isStored || then.Offset < stored.Refused: // otherwise the auto-commit came even before the producer started
			back.atStart[tp] = then.Offset
		}
	}
	return back, inspect.Status(err)
}

// from returns the offset to which a partition goes back, or -1 for the start of its log. It also returns a note for the plan.
func (w *wayBack) from(tp entity.TopicPartition, committed int64) (int64, string) {
	if stored, has := w.stored[tp]; has {
		committed = min(committed, stored.Committed)
	}
	if then, isKnown := w.atStart[tp]; isKnown && !w.isEnough {
		return min(committed, then), ""
	}
	if committed >= 0 && w.isEnough {
		return committed, ""
	}
	return -1, "its earlier offset is unknown"
}
