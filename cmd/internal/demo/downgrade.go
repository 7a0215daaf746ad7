package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"

	"github.com/twmb/franz-go/pkg/kadm"
)

// The demo downgrades kcoord to Kafka 3.3, which cannot read everything that kcoord writes by default.
const (
	older     = "3.3"
	olderName = "3.3-IV3"
	newest    = "4.4-IV2"
	refused   = 3 // exit code of a refused downgrade
)

// downgrade requests a downgrade, which is refused, then forces it, and then undoes it.
func (d *demo) downgrade(ctx context.Context) error {
	before, err := d.committed(ctx)
	if err != nil {
		return err
	}
	if err := d.refused(ctx); err != nil {
		return err
	}
	checkpoint, err := d.forced(ctx)
	if err != nil {
		return err
	}
	if err := d.unchanged(ctx, before); err != nil {
		return err
	}
	d.detail("The committed offsets did not change.")
	return d.restored(ctx, checkpoint, before)
}

func (d *demo) refused(ctx context.Context) error {
	d.print("\nA downgrade to an older release: refused, forced, and undone.\n")
	d.title("Rewrite kcoord's records for Kafka %s: kcoord downgrade --to %s.", older, older)
	out, code, err := d.server.run(ctx, "downgrade", "--to", older, "--admin", d.server.admin, "-o", "json")
	if err != nil {
		return err
	}
	var plan struct {
		Losses []struct {
			Type, What string
			Records    int64
		}
	}
	if err := json.Unmarshal(out, &plan); err != nil || code != refused || len(plan.Losses) == 0 {
		return fmt.Errorf("demo: the downgrade was not refused: exit code %d, %s", code, out)
	}
	d.detail("Refused with exit code %d, because these fields would be lost:", code)
	for _, l := range plan.Losses {
		d.detail("  %s in %d records (%s)", l.What, l.Records, l.Type)
	}
	return nil
}

func (d *demo) forced(ctx context.Context) (checkpoint string, err error) {
	d.title("Force it. kcoord takes a checkpoint, then rewrites its records.")
	out, code, err := d.server.run(ctx, "downgrade", "--to", older, "--force", "--admin", d.server.admin, "-o", "json")
	if err != nil {
		return "", err
	}
	var plan struct{}
	var started struct {
		Checkpoint string
		Bytes      int64 `json:"checkpoint_bytes"`
	}
	var rewrite struct {
		To                 string
		Rewritten, Deleted int64
	}
	all := json.NewDecoder(bytes.NewReader(out))
	if err := errors.Join(all.Decode(&plan), all.Decode(&started), all.Decode(&rewrite)); err != nil || code != 0 || rewrite.To != olderName {
		return "", fmt.Errorf("demo: the forced downgrade failed: exit code %d, %s", code, out)
	}
	d.detail("Checkpoint (%d KiB):", started.Bytes>>10)
	d.detail("  %s", started.Checkpoint)
	d.detail("kcoord is now at %s: %d records rewritten, %d deleted.", rewrite.To, rewrite.Rewritten, rewrite.Deleted)
	return started.Checkpoint, nil
}

func (d *demo) restored(ctx context.Context, checkpoint string, before kadm.Offsets) error {
	d.title("Undo it: stop kcoord, kcoord downgrade restore CHECKPOINT, start kcoord.")
	d.server.kill()
	if out, code, err := d.server.run(ctx, "downgrade", "restore", checkpoint, "--yes"); err != nil || code != 0 {
		return fmt.Errorf("demo: the checkpoint could not be restored: exit code %d, %s, %w", code, out, err)
	}
	if _, err := d.server.start(ctx); err != nil {
		return err
	}
	if err := d.connect(); err != nil {
		return err
	}
	out, code, err := d.server.run(ctx, "downgrade", "status", "--admin", d.server.admin, "-o", "json")
	if err != nil {
		return err
	}
	var status struct {
		Version string `json:"metadata_version"`
	}
	if err := json.Unmarshal(out, &status); err != nil || code != 0 || status.Version != newest {
		return fmt.Errorf("demo: after the restore: exit code %d, %s", code, out)
	}
	if err := d.unchanged(ctx, before); err != nil {
		return err
	}
	d.detail("kcoord is at %s again, with the same offsets.", status.Version)
	return nil
}

func (d *demo) committed(ctx context.Context) (kadm.Offsets, error) {
	committed, err := d.admin.FetchOffsets(ctx, group)
	if err != nil {
		return nil, fmt.Errorf("demo: fetching the offsets: %w", err)
	}
	return committed.Offsets(), nil
}

func (d *demo) unchanged(ctx context.Context, before kadm.Offsets) error {
	now, err := d.committed(ctx)
	if err != nil {
		return err
	}
	var changed error
	before.Each(func(was kadm.Offset) {
		if is, ok := now.Lookup(was.Topic, was.Partition); !ok || is.At != was.At {
			changed = fmt.Errorf("demo: the offset of %s-%d changed from %d to %d", was.Topic, was.Partition, was.At, is.At)
		}
	})
	return changed
}

// run executes another kcoord command, and returns its output and exit code.
func (s *server) run(ctx context.Context, args ...string) (out []byte, code int, err error) {
	cmd := exec.CommandContext(ctx, s.executable, args...)
	var bad bytes.Buffer
	cmd.Stderr = &bad
	out, err = cmd.Output()
	if ended := (*exec.ExitError)(nil); errors.As(err, &ended) {
		code, err = ended.ExitCode(), nil
		if code != refused {
			out = append(out, bad.Bytes()...)
		}
	}
	return out, code, err
}
