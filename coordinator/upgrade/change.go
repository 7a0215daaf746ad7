package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/metadataversion"
)

// Errors of Change.
var (
	// ErrRewriting means that the records are still being rewritten for another version.
	ErrRewriting = errors.New("records are still being rewritten for the version that was set last")
	// ErrUnsupported means that a node of the quorum does not know the version.
	ErrUnsupported = errors.New("not every node of the quorum supports the version")
	// ErrNoCheckpoint means that a lossy downgrade was forced, but Options do not allow checkpoints.
	ErrNoCheckpoint = errors.New("this coordinator has no folder for checkpoints, and a lossy downgrade needs one")
)

// LossyError refuses a downgrade that needs force: it would lose something, or it crosses a version that is not backward
// compatible.
type LossyError struct{ Plan *metadataversion.Plan }

func (l *LossyError) Error() string {
	if !l.Plan.Lossy() {
		return l.Plan.Refusal()
	}
	return fmt.Sprintf("%s: %v", l.Plan.Refusal(), l.Plan.Err())
}

// Unwrap returns an error that wraps metadataversion.ErrLossy, or nil if nothing would be lost.
func (l *LossyError) Unwrap() error { return l.Plan.Err() }

// Change is a request to change the finalized version or its features.
type Change struct {
	To metadataversion.Target
	// Force allows a downgrade that is lossy or not backward compatible. A checkpoint is taken first.
	Force bool
	// DryRun plans the change and does not make it.
	DryRun bool
	// The field By describes who asked for the change. It is only logged, and may be nil.
	By zerolog.LogObjectMarshaler
	// Progress is called regularly while a downgrade is planned. It may be nil.
	Progress func(Progress)
}

// Result describes a change that was made, or planned.
type Result struct {
	From, To metadataversion.Target
	Plan     *metadataversion.Plan // nil if the change is of a kind that never rewrites records
	// Checkpoint is the folder of the checkpoint, "" if there is none.
	Checkpoint      string
	CheckpointBytes int64
	// Report is the file that lists the losses.
	Report string
	// Rewriting is true if records are being rewritten in the background.
	Rewriting bool
}

// Change changes the finalized version and features. A downgrade is planned first, and refused with a *LossyError if it
// needs force and is not forced. Repeating a change is harmless.
func (v *Versions) Change(ctx context.Context, c Change) (*Result, error) {
	if err := c.To.Levels.Check(c.To.Version); err != nil {
		return nil, err
	}
	v.changing.Lock()
	defer v.changing.Unlock()
	if _, replicated := v.o.Backend.(term); replicated {
		// A node that has lost the leadership of its quorum must not answer, even if the request writes nothing. So each request
		// first flushes a shard, which fails on such a node.
		if err := flush(v.shards[:1]); err != nil {
			return nil, err
		}
	}
	from := v.Finalized().Target()
	if lowers(from, c.To) {
		c.To = withoutUnreadable(c.To)
	}
	res := &Result{From: from, To: c.To}
	if s := v.RewriteStatus(); s.Running {
		if s.To != c.To.String() || from.Levels != c.To.Levels {
			return nil, fmt.Errorf("%w: %s", ErrRewriting, s.To)
		}
		res.Checkpoint, res.CheckpointBytes, res.Report, res.Rewriting = s.Checkpoint, s.CheckpointBytes, s.Report, true
		return res, nil
	}
	if err := v.checkVersion(c.To); err != nil {
		return nil, err
	}
	if !lowers(from, c.To) {
		if c.DryRun || from == c.To {
			return res, nil
		}
		return res, v.finalize(c, nil)
	}
	if err := v.planFor(ctx, c, res); err != nil || c.DryRun {
		return res, err
	}
	return res, v.downgrade(ctx, c, res)
}

// lowers reports whether a change may need a rewrite of records. It returns true if the change lowers the version or a feature.
// It also returns true if the version stays the same and the argument to names a patch release of Kafka. Releases can share a
// metadata.version, and an early one may be unable to read some records of the latest one.
func lowers(from, to metadataversion.Target) bool {
	if to.Version < from.Version || to.Version == from.Version && to.Release.Patch >= 0 {
		return true
	}
	for f, level := range to.Levels {
		if level < from.Levels[f] {
			return true
		}
	}
	return false
}

// planFor sets the result's plan. It fails if the plan needs force and the change is not forced.
func (v *Versions) planFor(ctx context.Context, c Change, res *Result) (err error) {
	res.Plan, err = v.PlanDowngrade(ctx, c.To, c.Progress)
	if err == nil && res.Plan.Refusal() != "" && !c.Force {
		err = &LossyError{res.Plan}
	}
	return err
}

// downgrade switches the shards to the older record formats. It then makes a second plan, because records may have been written
// since the first one, and begins the rewrite. If any of this fails, the shards return to the formats of the finalized version.
func (v *Versions) downgrade(ctx context.Context, c Change, res *Result) error {
	v.setVersion(Finalized{Version: c.To.Version, Levels: c.To.Levels})
	err := flush(v.shards)
	if err == nil {
		err = v.planFor(ctx, c, res)
	}
	if err == nil {
		err = v.beginRewrite(c, res)
	}
	if err != nil {
		v.setVersion(v.Finalized())
	}
	return err
}

// beginRewrite takes a checkpoint if the plan needs force. Then it finalizes the version and starts the rewrite.
func (v *Versions) beginRewrite(c Change, res *Result) error {
	now := time.Now().UTC()
	r := &Rewrite{
		From: res.From.String(), To: res.To.String(), Release: res.To.Release.String(), Began: now,
		Forced: res.Plan.Refusal() != "", Planned: res.Plan.Rewritten + res.Plan.Deleted,
		isLossless: !res.Plan.Lossy(), plansDeletions: res.Plan.Deleted > 0,
	}
	if v.o.Folder != "" {
		name := fmt.Sprintf("%s-%s-to-%s", now.Format("20060102T150405.000Z"), res.From.Version, res.To.Version)
		r.Report = filepath.Join(v.o.Folder, name, "report.jsonl")
	}
	hasCheckpoints := v.o.Checkpoint != nil && v.o.Folder != ""
	if res.Plan.Lossy() && !hasCheckpoints {
		return ErrNoCheckpoint
	}
	if r.Forced && hasCheckpoints {
		r.Checkpoint = filepath.Join(filepath.Dir(r.Report), "checkpoint")
		var err error
		if r.CheckpointBytes, err = v.o.Checkpoint(r.Checkpoint); err != nil {
			_ = os.Remove(filepath.Dir(r.Checkpoint)) // removes the folder only if it is empty
			return checkpointError(err)
		}
	}
	res.Checkpoint, res.CheckpointBytes, res.Report, res.Rewriting = r.Checkpoint, r.CheckpointBytes, r.Report, true
	v.logBegin(res)
	return v.finalize(c, r)
}

// checkpointError adds a remedy to the error of a failed checkpoint.
func checkpointError(err error) error {
	remedy := ""
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		remedy = ": free some space there"
	case errors.Is(err, os.ErrPermission), errors.Is(err, syscall.EROFS):
		remedy = ": let kcoord write there"
	}
	return fmt.Errorf("nothing was changed, because the checkpoint failed: %w%s", err, remedy)
}
