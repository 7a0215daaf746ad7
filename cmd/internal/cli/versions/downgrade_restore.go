package versions

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

type downgradeRestoreCommand struct {
	Checkpoint string `arg:"" placeholder:"CHECKPOINT" help:"Folder of the checkpoint, as printed by kcoord downgrade."`
	Data       string `placeholder:"DIR" help:"Data folder of kcoord (default: the one that contains the checkpoint)."`
	cli.ChangeFlags
}

// Run replaces the coordinator's log with the checkpoint.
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
	log := filepath.Join(data, datafolder.LogFolder)
	if err := pebblelog.CheckRestore(vfs.Default, checkpoint, log); err != nil {
		return datafolder.OpenLogError(err)
	}
	fmt.Printf("Replace the groups, offsets and transactions in %s\nwith those of the checkpoint %s.\nAll later commits will be lost. Transactional producers that are still running will be fenced.\n", data, checkpoint)
	if datafolder.IsFormatted(data) {
		fmt.Println(cli.NewQuorumWarning)
	}
	if ok, err := r.Confirm(ctx, &cli.AdminFlags{}, "restore the checkpoint"); !ok {
		return err
	}
	quorum, err := datafolder.Restore(data, checkpoint)
	if err != nil {
		return err
	}
	fmt.Printf("Restored the checkpoint.\nStart kcoord again with the data folder %s.\n%s", data, cli.AfterStart)
	if quorum != nil {
		fmt.Print(cli.RejoinAdvice(quorum.ClusterID))
	}
	return nil
}
