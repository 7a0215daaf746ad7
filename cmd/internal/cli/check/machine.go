package check

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/diskspace"
)

// folder checks that the data folder is writable. It also measures how long a sync of the disk takes, because each
// commit waits for one.
func (c *checker) folder() {
	if c.config.Data == "" {
		c.add(Warn, "The data folder was not checked. Set it with --data DIR.")
		return
	}
	syncs := c.writableFolder()
	if syncs == nil {
		return
	}
	median := syncs[len(syncs)/2]
	text := fmt.Sprintf("Its disk needs %s for a sync (median of %d; the slowest took %s). Each commit waits for one sync.",
		median.Round(10*time.Microsecond), len(syncs), syncs[len(syncs)-1].Round(10*time.Microsecond))
	switch {
	case median > 50*time.Millisecond:
		c.add(Warn, "%s This is slow. Use a separate disk, or a disk whose write cache survives a power failure.", text)
	default:
		c.add(OK, "%s", text)
	}
}

// writableFolder checks that the data folder is writable, and returns the sorted durations of a few test syncs. It returns nil if
// the folder is not writable.
func (c *checker) writableFolder() []time.Duration {
	at, made := existingParent(c.config.Data)
	syncs, err := syncTimes(at)
	if diskspace.IsNoSpace(err) {
		c.add(Fail, "The disk of %s is full, so kcoord accepts no commits. Free some space there (https://github.com/kcoord/kcoord/blob/main/docs/operate/full-disk.md).", at)
		return nil
	}
	if err != nil {
		c.add(Fail, "%s cannot be written: %v.", at, err)
		return nil
	}
	if made {
		c.add(OK, "%s can be written.", c.config.Data)
	} else {
		c.add(OK, "%s does not exist yet, but kcoord can create it.", c.config.Data)
	}
	return syncs
}

// existingParent returns the folder itself if it exists, or else its nearest parent that exists.
func existingParent(folder string) (at string, itself bool) {
	for at = filepath.Clean(folder); ; at = filepath.Dir(at) {
		if info, err := os.Stat(at); err == nil && info.IsDir() || filepath.Dir(at) == at {
			return at, at == filepath.Clean(folder)
		}
	}
}

// syncTimes syncs a temporary file several times, and returns the sorted durations.
func syncTimes(folder string) (times []time.Duration, err error) {
	f, err := os.CreateTemp(folder, ".kcoord-check-")
	if err != nil {
		if pe, ok := errors.AsType[*os.PathError](err); ok {
			err = pe.Err
		}
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	page := bytes.Repeat([]byte{1}, 4096)
	for range 20 {
		began := time.Now()
		if _, err := f.Write(page); err != nil {
			return nil, err
		}
		if err := f.Sync(); err != nil {
			return nil, err
		}
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return times, nil
}

// oldest is a date in the past. A correct clock always shows a later date.
var oldest = time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)

// clock checks this machine's clock, which decides when offsets expire. It detects a clock that was never set or that
// jumps. The broker does not report its own clock.
func (c *checker) clock(context.Context) {
	now := time.Now()
	wall := now.Round(0).Sub(c.started.Round(0))
	jump := (wall - now.Sub(c.started)).Abs()
	switch {
	case now.Before(oldest):
		c.add(Fail, "The clock shows %s. Set it, because offsets expire by it.", now.UTC().Format(time.DateOnly))
	case jump > time.Second:
		c.add(Warn, "The clock has just jumped by %s. Offsets expire by it, so keep it stable.", jump.Round(time.Millisecond))
	default:
		c.add(OK, "The clock shows %s. The broker's clock should show the same.", now.UTC().Format(time.RFC3339))
	}
}
