package upgrade

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/metadataversion"
)

// retryInterval is the time between two attempts to rewrite the shards that could not be finished.
const retryInterval = time.Second

var errClosing = errors.New("kcoord is shutting down")

// RewriteStatus describes a rewrite.
type RewriteStatus struct {
	Rewrite
	Running bool
	Shards  int    // number of all shards; len(Done) of them are finished
	Waiting int    // shards that wait for the end of open transactions
	Problem string // why a shard could not be rewritten; it is retried
}

// RewriteStatus describes the running rewrite, or else the last one. It is zero if there was none.
func (v *Versions) RewriteStatus() RewriteStatus {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := RewriteStatus{Running: v.ledger.Rewrite != nil, Shards: len(v.shards), Waiting: v.waiting, Problem: v.problem}
	switch {
	case s.Running:
		s.Rewrite = *v.ledger.Rewrite.clone()
	case v.ledger.Last != nil:
		s.Rewrite = *v.ledger.Last.clone()
	default:
		return RewriteStatus{}
	}
	return s
}

// startRewrite starts the rewrite that the ledger describes.
func (v *Versions) startRewrite() {
	v.mu.Lock()
	r := v.ledger.Rewrite.clone()
	v.mu.Unlock()
	v.rewriting.Go(func() {
		if !v.rewrite(r) {
			return
		}
		if err := v.storeRewrite(r, true); err != nil {
			v.o.Log.Error().Err(err).Msg("the end of the rewrite could not be stored: the next start checks all records again")
			return
		}
		v.logEnd(r)
	})
}

// rewrite rewrites all shards. It returns false if Close is called first, or if this node stops leading its quorum.
func (v *Versions) rewrite(r *Rewrite) bool {
	w, err := v.newRewriter(r)
	for err != nil {
		v.o.Log.Warn().Err(err).Msg("the rewrite cannot start and is retried")
		if !v.retryLater(0, err) {
			return false
		}
		w, err = v.newRewriter(r)
	}
	defer w.report.close()
	for {
		waiting, err := w.rewriteShards()
		switch {
		case v.isClosing():
			return false
		case len(r.Done) == len(v.shards):
			return true
		case !v.retryLater(waiting, err):
			return false
		}
	}
}

// retryLater sets the status and waits until the next attempt. It returns false if Close is called first.
func (v *Versions) retryLater(waiting int, err error) bool {
	v.mu.Lock()
	v.waiting, v.problem = waiting, ""
	if err != nil {
		v.problem = err.Error()
	}
	v.mu.Unlock()
	return wait.Sleep(v.closing, retryInterval) == nil
}

// storeRewrite stores the progress of the rewrite, or its end.
func (v *Versions) storeRewrite(r *Rewrite, ended bool) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	l := v.ledger.with(v.Finalized())
	l.Rewrite = r.clone()
	if ended {
		l.Rewrite, l.Last = nil, l.Rewrite
	}
	if err := v.store(l); err != nil {
		return err
	}
	if ended {
		v.waiting, v.problem = 0, ""
	}
	return nil
}

func (v *Versions) newRewriter(r *Rewrite) (*rewriter, error) {
	compactor, err := v.compactor()
	if err != nil {
		return nil, err
	}
	release, err := metadataversion.ParseTarget(r.Release)
	if err != nil {
		return nil, err
	}
	to := v.Finalized().Target()
	to.Release = release.Release
	report, err := openReport(r, v.shards)
	if err != nil {
		return nil, fmt.Errorf("the report of losses: %w", err)
	}
	return &rewriter{v: v, compactor: compactor, target: metadataversion.NewRewriter(to), progress: r, report: report}, nil
}

// rewriteShards makes one attempt to finish every shard that is left. It returns the number of shards that must wait for open
// transactions, and the last error.
func (w *rewriter) rewriteShards() (waiting int, problem error) {
	for _, s := range w.v.shards {
		if slices.Contains(w.progress.Done, s.ID) {
			continue
		}
		finished, err := w.rewriteShard(s)
		switch {
		case w.v.isClosing():
			return waiting, problem
		case err != nil:
			problem = err
			w.v.o.Log.Warn().Err(err).Int32("shard", int32(s.ID)).Msg("a shard could not be rewritten and is retried")
		case !finished:
			waiting++
		}
	}
	return waiting, problem
}
