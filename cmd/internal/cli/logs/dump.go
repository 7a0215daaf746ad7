package logs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/mattn/go-isatty"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/logdir"
	"github.com/kcoord/kcoord/internal/text/table"
)

// flushAt is the size of the writes to stdout.
const flushAt = 60 << 10

type dumpCommand struct {
	logFlags
	Batches bool `help:"Also print the header of each batch."`
}

// Run prints a line for each record. Warnings go to stderr.
func (c *dumpCommand) Run(ctx context.Context) error {
	logs, size, err := c.find()
	if err != nil {
		return err
	}
	progress := cli.NewProgress()
	defer progress.Clear()
	progress.Begin("reading", size)
	d := dump{lines: lines{isJSON: c.Output == "json"}, stdout: table.JSON(os.Stdout), showsBatches: c.Batches}
	warn := func(damage logdir.Damage) {
		_ = d.flush() // after an error the next write fails too, and reports it
		progress.Warn("%v", damage)
	}
	reader := logdir.Reader{OnTorn: warn, OnDamage: func(damage logdir.Damage) error {
		if !c.SkipCorrupt {
			return fmt.Errorf("%w: add --skip-corrupt to continue after it", damage)
		}
		damage.Problem += fmt.Sprintf(" (skipped %s)", table.Count(damage.Size, "byte"))
		warn(damage)
		return nil
	}}
	if !isatty.IsTerminal(os.Stdout.Fd()) || !c.newFilter().selectsAll() { // if all records go to a terminal, they show the progress themselves
		reader.OnRead = progress.Add
	}
	if isatty.IsTerminal(os.Stdout.Fd()) {
		d.beforeWrite = progress.Clear
	}
	for _, l := range logs {
		d.decoder.topic, d.filter = l.Topic, c.newFilter()
		if err = reader.Read(ctx, l, d.visit); err != nil {
			break
		}
	}
	return cli.JoinErrors([]error{err, d.flush()})
}

type dump struct {
	lines
	decoder      decoder
	filter       *filter
	showsBatches bool
	stdout       io.Writer
	beforeWrite  func()
	err          error
}

func (d *dump) visit(b *logdir.Batch) error {
	var header extent
	needsHeader := d.showsBatches
	if needsHeader {
		header = extentOf(b) // must run before the loop, because extentOf may iterate over the records itself
	}
	if needsHeader && d.filter.selectsAll() { // print the header now, because compaction can leave a batch without records
		d.batch(b, header)
		needsHeader = false
	}
	for r := range b.All {
		d.decoder.decode(b, r)
		if !d.filter.selects(b, &d.decoder) {
			continue
		}
		if needsHeader {
			d.batch(b, header)
			needsHeader = false
		}
		d.record(b, r, &d.decoder.decoded)
		if len(d.out) >= flushAt {
			if err := d.flush(); err != nil {
				return err
			}
		}
	}
	if len(d.out) >= flushAt {
		return d.flush()
	}
	return d.err
}

// flush returns the first error of all writes.
func (d *dump) flush() error {
	if d.beforeWrite != nil {
		d.beforeWrite()
	}
	if d.err == nil {
		if _, err := d.stdout.Write(d.out); err != nil {
			d.err = fmt.Errorf("cannot write the output: %w", errors.Unwrap(err))
		}
	}
	d.out = d.out[:0]
	return d.err
}
