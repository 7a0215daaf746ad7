package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/mattn/go-isatty"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/datafolder/backup"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

type saveCommand struct {
	File      string `arg:"" placeholder:"FILE" help:"File for the backup, or - for stdout. When the backup is complete, it replaces an older backup of the same data."`
	Overwrite bool   `help:"Also replace any other file, such as a backup of data that this kcoord lacks."`
	cli.AdminFlags
}

// Run saves a backup and describes it. If the backup goes to stdout, the description goes to stderr.
func (s *saveCommand) Run(ctx context.Context) (err error) {
	var d summary
	save := func(w io.Writer) (err error) {
		d, err = s.download(ctx, w)
		return err
	}
	report, name := os.Stdout, table.Plain(s.File)
	switch {
	case s.File != "-":
		err = replaceFile(s.File, save, func() error { return s.checkReplaceable(ctx, &d.Description) })
	case isatty.IsTerminal(os.Stdout.Fd()):
		err = usererror.Errorf("stdout is a terminal: redirect it, or name a file")
	default:
		report, name, err = os.Stderr, "stdout", save(os.Stdout)
	}
	if failed, ok := errors.AsType[*os.PathError](err); ok && !usererror.Is(err) {
		err = usererror.Errorf("cannot write to %s: %w: choose a writable folder with enough space", name, failed.Err)
	}
	if err != nil {
		return fmt.Errorf("no backup was saved: %w", err)
	}
	return cli.PrintResult(report, s.Output, d.Description, "Saved a backup to "+name+".\n"+backupText(d))
}

// checkReplaceable fails if the target file exists, and may contain data that the new backup lacks. --overwrite skips this check.
func (s *saveCommand) checkReplaceable(ctx context.Context, saved *backup.Description) error {
	if info, err := os.Stat(s.File); s.Overwrite || errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil
	}
	existing := backupInput{File: s.File}
	var what string
	switch old, err := existing.verify(ctx); {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		what = "exists, and cannot be read as a backup"
	case !saved.Continues(&old.Description):
		what = fmt.Sprintf("is a backup of %s, and may have data that this kcoord lacks", cli.UTCTime(old.Saved))
	default:
		return nil
	}
	return cli.Refuse(fmt.Errorf("%s %s: name another file. Add --overwrite only if you no longer need this one", existing.name(), what))
}

// download writes a backup and verifies it meanwhile.
func (s *saveCommand) download(ctx context.Context, w io.Writer) (d summary, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	in := &backupStream{bar: cli.NewProgressBar(os.Stderr), silence: time.AfterFunc(cli.CallTimeout, func() {
		cancel(fmt.Errorf("kcoord on %s sent nothing for %s: check it, and try again", s.Admin, cli.CallTimeout))
	})}
	defer in.bar.Clear()
	defer in.silence.Stop()
	err = s.StreamAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		if in.responses, err = api.SaveBackup(ctx, &adminpb.SaveBackupRequest{}); err == nil {
			d, err = summarize(io.TeeReader(in, w))
		}
		switch {
		case err != nil && ctx.Err() != nil:
			return context.Cause(ctx)
		case status.Code(err) == codes.Unavailable && in.size > 0:
			return fmt.Errorf("the connection to %s broke, or the quorum's leader changed: try again", s.Admin)
		}
		return err
	})
	return d, err
}

// backupStream reads the bytes in the responses of SaveBackup, and shows the progress.
type backupStream struct {
	responses adminpb.Backups_SaveBackupClient
	silence   *time.Timer // limits the wait for each response
	bar       *cli.ProgressBar
	unread    []byte
	size      int64
}

func (b *backupStream) Read(p []byte) (int, error) {
	for len(b.unread) == 0 {
		b.silence.Reset(cli.CallTimeout)
		resp, err := b.responses.Recv()
		b.silence.Stop()
		if err != nil {
			return 0, err
		}
		b.unread = resp.GetData()
		b.size += int64(len(b.unread))
		b.bar.Draw(int(min(max(resp.GetPercent(), 0), 100)), 100, "%s saved", cli.FormatBytes(b.size))
	}
	n := copy(p, b.unread)
	b.unread = b.unread[n:]
	return n, nil
}

// replaceFile writes a temporary file, syncs it and calls check. It renames the file to name only if all of that succeeds. Only
// the file's owner may read the file.
func replaceFile(name string, write func(io.Writer) error, check func() error) error {
	if info, err := os.Stat(name); name == "" || err == nil && !info.Mode().IsRegular() {
		return usererror.Errorf("%q is not a regular file: name a file, or use - for stdout", name)
	}
	if target, err := filepath.EvalSymlinks(name); err == nil {
		name = target
	}
	dir, err := os.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	defer dir.Close()
	f, err := os.CreateTemp(dir.Name(), "."+filepath.Base(name)+".*.partial")
	if err != nil {
		return err
	}
	if err = cmp.Or(write(f), f.Sync(), f.Close()); err == nil {
		err = check()
	}
	if err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return dir.Sync()
}
