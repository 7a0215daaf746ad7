package owners

import (
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
)

// keepLevel is how long the level stays stored after RequireLevel. It must be far longer than the time until the step
// that needs the level.
const keepLevel = 10 * time.Second

// levelUsers are the callers that rely on the stored level before their data is durable.
type levelUsers struct {
	mu     sync.Mutex // held while the level changes
	active int
	ever   uint64
	until  time.Time
}

// Start resumes the logged moves. From then on, the level is stored only while the data needs it.
func (w *Owners) Start(m Moves) {
	w.driver.moves = m
	if w.Cluster == nil {
		return
	}
	w.driver.hasBacklog.Store(w.o.Level.IsMoving())
	w.driver.done.Go(func() {
		for pause := time.Duration(0); wait.Sleep(w.ctx, pause) == nil; pause = time.Second {
			if w.Check() == nil {
				_ = w.o.Level.KeepOwners() // the next round tries again
			}
			if w.o.Level.IsMoving() {
				w.resumeOrRemoveLevel()
			}
		}
	})
}

// resumeOrRemoveLevel drives the logged moves that are not running. If nothing needs the level, it lets older releases
// open the data again.
func (w *Owners) resumeOrRemoveLevel() {
	u := &w.level
	u.mu.Lock()
	ever, isNeeded := u.ever, u.active > 0 || time.Now().Before(u.until) || w.driver.count() > 0
	u.mu.Unlock()
	hasMoves, err := w.resumeAll()
	if hasMoves {
		return
	}
	if err == nil && w.driver.hasBacklog.Swap(false) && w.driver.hasRestored.Load() {
		w.o.Log.Info().Str("audit", "restore").Msg("all restored groups and transactional ids have been compared with the broker")
	}
	if needs := w.driver.moves.NeedsLevel; isNeeded || err != nil || needs != nil && needs() {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.ever == ever {
		_ = w.o.Level.SetMoving(false) // the next round tries again
	}
}

// useLevel stores the level, and keeps it at least until release is called.
func (w *Owners) useLevel() (release func(), err error) {
	if err := w.Check(); err != nil {
		return nil, err
	}
	u := &w.level
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := w.o.Level.SetMoving(true); err != nil {
		return nil, err
	}
	u.active++
	u.ever++
	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.active--
	}, nil
}

// RequireLevel must succeed before each step that writes data which a release without owners would get wrong. It waits
// for the disk if the level is not stored.
func (w *Owners) RequireLevel() error {
	release, err := w.useLevel()
	if err != nil {
		return err
	}
	defer release()
	w.level.mu.Lock()
	defer w.level.mu.Unlock()
	w.level.until = time.Now().Add(keepLevel)
	return nil
}
