package datafolder

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/textfile"
)

// secondQuorumFile marks a data folder that must not serve again, because its quorum has given way to another quorum. The file
// contains the folder's directory id and the cause. A restore gives the folder a new directory id, and the mark then no longer
// applies.
const secondQuorumFile = "second.quorum"

// MarkSecondQuorum marks a data folder so that no node serves from it again. Even if it succeeds, it returns an error that tells
// the operator what to do.
func MarkSecondQuorum(folder string, m *Membership, cause error) error {
	err := writeDurably(filepath.Join(folder, secondQuorumFile), FormatUUID(m.DirectoryID)+" "+cause.Error()+"\n")
	return errors.Join(secondQuorumError(folder, cause.Error()), err)
}

// CheckSecondQuorum returns an error if MarkSecondQuorum has marked the folder.
func CheckSecondQuorum(folder string, m *Membership) error {
	text, err := textfile.Read(filepath.Join(folder, secondQuorumFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return dataFolderError(err)
	}
	if cause, ok := strings.CutPrefix(text, FormatUUID(m.DirectoryID)); ok {
		return secondQuorumError(folder, strings.TrimSpace(cause))
	}
	return nil
}

func secondQuorumError(folder, cause string) error {
	return usererror.Errorf("the data folder %s has begun a second quorum (%s): if this folder has the right data, stop the other quorum's nodes, "+
		"rename their folders, delete the file %s, and add these nodes again; "+
		"if the other quorum has it, rename this folder, and follow https://github.com/kcoord/kcoord/blob/main/docs/operate/quorum.md#replace-a-disk",
		folder, cause, filepath.Join(folder, secondQuorumFile))
}
