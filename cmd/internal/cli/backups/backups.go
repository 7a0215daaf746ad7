// Package backups implements kcoord backup, which saves, verifies and restores backups. Package cmd/internal/datafolder/backup
// defines their format.
package backups

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/mattn/go-isatty"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/datafolder/backup"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/text/table"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// Command is kcoord backup.
type Command struct {
	Save    saveCommand    `cmd:"" help:"Save a backup of a running kcoord or quorum."`
	Verify  verifyCommand  `cmd:"" help:"Check a backup and describe it."`
	Restore restoreCommand `cmd:"" help:"Make a new data folder from a backup, or prepare a folder that comes from a disk snapshot. If quorum.node.id is set, the folder belongs to the first node of a new quorum."`
}

// backupInput are the arguments of the commands that read a backup.
type backupInput struct {
	File   string `arg:"" placeholder:"FILE" help:"The backup, or - for stdin. A restore also accepts a copy of a data folder."`
	Output string `short:"o" enum:"table,wide,json,yaml" default:"table" help:"Output format: table, wide, json or yaml."`
}

func (b *backupInput) name() string {
	if b.File == "-" {
		return "stdin"
	}
	return table.Plain(b.File)
}

// size returns the size of the backup file in bytes. It returns 0 if the input is a stream, which can be read only once.
func (b *backupInput) size() int64 {
	if info, err := os.Stat(b.File); b.File != "-" && err == nil && info.Mode().IsRegular() {
		return info.Size()
	}
	return 0
}

// read passes the backup to a function and shows the progress. An interrupt ends even a read that waits for a pipe.
func (b *backupInput) read(ctx context.Context, activity string, use func(io.Reader) error) (err error) {
	f := os.Stdin
	if b.File != "-" {
		if f, err = os.Open(b.File); err != nil {
			return usererror.Errorf("%w: use a file from kcoord backup save", err)
		}
		defer f.Close()
	} else if isatty.IsTerminal(os.Stdin.Fd()) {
		return usererror.Errorf("stdin is a terminal: pipe a backup into this command, or name a file")
	}
	r, w := io.Pipe()
	defer func() { _ = r.Close() }() // ends the copy below
	defer context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })()
	go func() {
		_, err := io.Copy(w, f)
		if err != nil {
			err = usererror.Mark(err)
		}
		w.CloseWithError(err)
	}()
	progress := &readProgress{bar: cli.NewProgressBar(os.Stderr), activity: activity, total: b.size()}
	defer progress.bar.Clear()
	if err := use(io.TeeReader(r, progress)); err != nil {
		return fmt.Errorf("%s %s: %w", activity, b.name(), err)
	}
	return nil
}

// readProgress is a writer that shows the progress of reading a backup. It counts the bytes that are written to it.
type readProgress struct {
	bar         *cli.ProgressBar
	activity    string
	done, total int64
}

func (r *readProgress) Write(p []byte) (int, error) {
	r.done = min(r.done+int64(len(p)), r.total)
	r.bar.Draw(int(r.done>>10), int(r.total>>10), "%s", r.activity)
	return len(p), nil
}

// summary describes an intact backup.
type summary struct {
	backup.Description
	hasHistory bool
}

// summarize reads and verifies a whole backup.
func summarize(in io.Reader) (s summary, err error) {
	s.Description, err = backup.Read(in, func(key, value []byte) error {
		if s.hasHistory {
			return nil
		}
		e, err := pebblelog.DecodeExported(key, value)
		s.hasHistory = e.Latest.Value != nil && bytes.HasPrefix(e.Latest.Key, []byte(history.KeyPrefix))
		return err
	})
	return s, err
}

// contentsText describes the contents of the backup. If the backup has a history but no groups, the text mentions the history,
// because the backup would look empty otherwise.
func (s summary) contentsText() string {
	text := cli.ContentsText(s.Contents)
	if s.hasHistory && s.Groups == 0 {
		text += cli.FactLine("History", "included; the numbers above leave out the broker's groups")
	}
	return text
}

func (b *backupInput) verify(ctx context.Context) (d summary, err error) {
	err = b.read(ctx, "verifying", func(in io.Reader) (err error) {
		d, err = summarize(in)
		return err
	})
	return d, err
}

type verifyCommand struct{ backupInput }

// Run reads the whole backup and describes it.
func (v *verifyCommand) Run(ctx context.Context) error {
	d, err := v.verify(ctx)
	if err != nil {
		return err
	}
	return cli.PrintResult(os.Stdout, v.Output, d.Description, v.name()+" is intact.\n"+backupText(d))
}

func backupText(d summary) string {
	source := "a single kcoord"
	if d.Quorum != "" {
		source = "quorum " + d.Quorum
	}
	return cli.FactLine("Saved", "%s from %s", cli.UTCTime(d.Saved), source) + cli.FactLine("Kafka cluster", "%s", cmp.Or(d.KafkaCluster, "not known yet")) +
		d.contentsText() + cli.FactLine("Shards", "%d for groups, %d for transactions", d.Shards, d.TxnShards) +
		cli.FactLine("Size", "%s", cli.FormatBytes(d.Bytes)) + cli.FactLine("SHA-256", "%s", d.SHA256)
}
