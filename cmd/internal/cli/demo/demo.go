package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
)

// stepLimit is the timeout of a step. It is so long that only a hanging step reaches it.
const stepLimit = 2 * time.Minute

// Part is a part of the demo.
type Part struct {
	Name, Summary string

	steps func(*demo) []step
}

// Parts lists the parts in the order in which they run.
var Parts = []Part{
	{"records", "Kafka's versioned records in pebble survive a crash (KIP-915)", recordsSteps},
	{"fence", "Only a live member can add offsets to a transaction (KIP-447)", fenceSteps},
	{"downgrade", "An incompatible downgrade is refused unless forced (KIP-915)", downgradeSteps},
	{"old-clients", "Old clients write and read the formats 0 and 1 (KIP-31)", oldClientsSteps},
	{"quorum", "Three nodes lose their leader, and replace it (KIP-853)", quorumSteps},
	{"undo", "The history shows a reset of offsets, and kcoord undoes it", undoSteps},
}

// step is one action with its checks.
type step struct {
	title string
	run   func(context.Context) error
}

// Run runs the named part of the demo, or all parts if name is empty. The argument kcoord is the executable to use. Run returns
// an error if a check fails. It ends its processes and removes their folders before it returns.
func Run(ctx context.Context, kcoord, name string, out io.Writer) error {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	d := &demo{executable: kcoord, out: out, abort: abort}
	began := time.Now()
	for _, p := range Parts {
		if name != "" && name != p.Name {
			continue
		}
		if err := d.runPart(ctx, p); err != nil {
			return fmt.Errorf("demo %s: %w", p.Name, err)
		}
	}
	d.print("Everything shown was checked. It took %s.", time.Since(began).Round(100*time.Millisecond))
	return nil
}

// demo is the state of one run.
type demo struct {
	executable string
	out        io.Writer
	abort      context.CancelCauseFunc // makes the current step fail

	folder   string   // the temporary folder of the current part
	cleanups []func() // run at the end of the current part
}

func (d *demo) runPart(ctx context.Context, p Part) (err error) {
	d.folder, err = os.MkdirTemp("", "kcoord-demo-")
	if err != nil {
		return fmt.Errorf("cannot create a temporary folder: %w: set TMPDIR to a writable folder", err)
	}
	defer func() { err = errors.Join(err, d.cleanUp()) }()
	d.print("== %s: %s", p.Name, p.Summary)
	for i, s := range p.steps(d) {
		d.print("%d. %s.", i+1, s.title)
		if err := d.runStep(ctx, s); err != nil {
			return fmt.Errorf("step %d (%s): %w", i+1, s.title, err)
		}
	}
	d.print("")
	return nil
}

func (d *demo) runStep(ctx context.Context, s step) error {
	limited, cancel := context.WithTimeoutCause(ctx, stepLimit, fmt.Errorf("not done after %s", stepLimit))
	defer cancel()
	err := s.run(limited)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	timeout := context.Cause(limited)
	if err != nil && timeout != nil && !errors.Is(err, timeout) {
		return fmt.Errorf("%w: %w", timeout, err)
	}
	return err
}

func (d *demo) cleanUp() error {
	for _, cleanup := range d.cleanups {
		cleanup()
	}
	d.cleanups = nil
	return os.RemoveAll(d.folder)
}

func (d *demo) print(format string, args ...any) {
	if _, err := fmt.Fprintf(d.out, format+"\n", args...); err != nil {
		d.abort(err)
	}
}

// detail prints a result below the title of its step.
func (d *demo) detail(format string, args ...any) { d.print("   "+format, args...) }

// until repeats an attempt until it succeeds. If the context ends first, it returns the error of the last attempt.
func until(ctx context.Context, attempt func() error) error {
	backoff := wait.Backoff{Pause: 10 * time.Millisecond, Max: 100 * time.Millisecond}
	for {
		err := attempt()
		if err == nil || backoff.Sleep(ctx) != nil {
			return err
		}
	}
}
