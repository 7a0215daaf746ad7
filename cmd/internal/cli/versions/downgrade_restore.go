package versions

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

type downgradeRestoreCommand struct {
	Checkpoint string `arg:"" placeholder:"CHECKPOINT" help:"Folder of the checkpoint, as printed by kcoord downgrade."`
	Data       string `placeholder:"DIR" help:"Data folder of kcoord (default: the one that contains the checkpoint)."`
	cli.ChangeFlags
}

// Run prints the plan, and undoes the downgrade.
func (r *downgradeRestoreCommand) Run(ctx context.Context) error {
	checkpoint, err := filepath.Abs(r.Checkpoint)
	if err != nil {
		return usererror.Mark(err)
	}
	if _, err := os.Stat(checkpoint); err != nil {
		return usererror.Errorf("%s does not exist: use the folder that kcoord downgrade printed", checkpoint)
	}
	data := r.Data
	if data == "" { // the checkpoint is in DATA/downgrades/NAME/checkpoint
		data = filepath.Dir(filepath.Dir(filepath.Dir(checkpoint)))
	}
	if data, err = filepath.Abs(data); err != nil {
		return usererror.Mark(err)
	}
	if _, err := os.Stat(filepath.Join(data, datafolder.ShardsFile)); errors.Is(err, os.ErrNotExist) {
		return usererror.Errorf("%s is not a data folder of kcoord: name the checkpoint as DATA/downgrades/NAME/checkpoint, or set the data folder with --data", data)
	}
	undo, err := datafolder.StageUndo(data, checkpoint)
	if err != nil {
		return err
	}
	return errors.Join(r.apply(ctx, undo, data, checkpoint), undo.Close())
}

func (r *downgradeRestoreCommand) apply(ctx context.Context, undo *datafolder.Undo, data, checkpoint string) error {
	fmt.Printf("Return %s to metadata.version %s,\nwith the checkpoint %s.\n", table.Plain(data), undo.Contents.MetadataVersion, table.Plain(checkpoint))
	fmt.Println(laterCommits(undo))
	afterStart := "Restart any client that failed after the downgrade. All others may keep running.\n"
	if !undo.IsComplete {
		fmt.Println("Transactional producers that are still running will be fenced.")
		afterStart = cli.AfterStart
	}
	if hasOnlyOldTxns(undo) {
		afterStart = "Restart the transactional producers, and any client that failed after the downgrade.\n"
	}
	if undo.KeptAs != "" {
		fmt.Printf("The current data moves to %s. Delete it when you no longer need it.\n", table.Plain(undo.KeptAs))
	}
	if datafolder.IsFormatted(data) {
		fmt.Println(cli.NewQuorumWarning)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("nothing was changed: %w", context.Cause(ctx))
	}
	if ok, err := r.Confirm(ctx, &cli.AdminFlags{}, "restore the checkpoint"); !ok {
		return err
	}
	quorum, err := undo.Commit()
	if err != nil {
		return err
	}
	fmt.Printf("Restored the checkpoint.\nStart kcoord again with the data folder %s.\nStart each broker that has stopped with its sidecar.\n%s", table.Plain(data), afterStart)
	if quorum != nil {
		fmt.Print(cli.RejoinAdvice(quorum.ClusterID))
	}
	return nil
}

// hasOnlyOldTxns reports whether undoing a downgrade on a single node keeps the node's current log, and only brings back deleted
// transactional ids. Those ids then need the same checks as ids that were restored from a backup.
func hasOnlyOldTxns(undo *datafolder.Undo) bool {
	return undo.HasOldTxns && undo.Unusable == nil && undo.LastEntry.Index == 0
}

// laterCommits says what happens to the changes after the checkpoint.
func laterCommits(undo *datafolder.Undo) string {
	const repeatResets = "Repeat lost resets and deletions before their consumers start, or they can skip records."
	switch {
	case undo.Unusable != nil:
		return "The current data cannot be used: " + table.Plain(undo.Unusable.Error()) + ".\n" +
			"All later commits will be lost, unless the mirror has them. Consumers then repeat records.\n" +
			repeatResets
	case undo.IsComplete:
		return "All later commits, resets, deletions and transactions are kept."
	case hasOnlyOldTxns(undo):
		return "The later commits, resets and deletions in this folder are kept. Deleted transactional ids return."
	case undo.LastEntry.Index > 0:
		return fmt.Sprintf("Later commits are kept up to this node's last entry: term %d, index %d.\n", undo.LastEntry.Term, undo.LastEntry.Index) +
			"To keep all, compare the nodes with --dry-run. Restore the one with the highest term, and then the highest index."
	}
	return "The later commits in this folder are kept, but its last ones may be missing.\nkcoord compares the data with the brokers when it starts.\n" + repeatResets
}
